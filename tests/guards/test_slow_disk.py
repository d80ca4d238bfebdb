"""The partitions of one user do not take all of a node's threads while its disk stalls."""

import subprocess
import time
from pathlib import Path

from clusters import running
from scene import APP, SETTINGS, Scene
from test_together import fill_sets

# The length of the fault, which exceeds the interval of the maintenance.
STALL_SECONDS = 7
STALLING_SYNC = """
#include <sys/syscall.h>
#include <unistd.h>

int fdatasync(int file) {
    while (access(STALL, F_OK) == 0) usleep(100000);
    return syscall(SYS_fdatasync, file);
}
"""


def test_the_checkpoints_of_many_partitions_take_turns(tmp_path, monkeypatch):
    stall = tmp_path / "stall"
    library = tmp_path / "stall.so"
    compiler = ["cc", "-shared", "-fPIC", f'-DSTALL="{stall}"', "-o", library, "-xc", "-"]
    subprocess.run(compiler, input=STALLING_SYNC, text=True, check=True)
    monkeypatch.setenv("LD_PRELOAD", str(library))
    with running(1, SETTINGS | {"limits.replicas": 300}) as nodes:
        scene = Scene(nodes, 0, 1)
        scene.ask("POST", "/v1/topics", {"name": "app-wide", "partitions": 200})
        stall.touch()
        time.sleep(STALL_SECONDS)
        assert len(list(Path(f"/proc/{nodes.pid()}/task").iterdir())) < 170
        stall.unlink()
        fill_sets(scene.redis(APP))
        scene.check_writes()
