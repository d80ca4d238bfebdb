"""Programs that run beside a script, and are started again when they end."""

import atexit
import functools
import os
import pathlib
import subprocess
import sys
import tempfile

from common import wait_for

HERE = pathlib.Path(__file__).parent
FOLDER = tempfile.TemporaryDirectory()
RUNNING = []


class Program:
    def __init__(self, *command):
        # It must not outlive a script that is killed.
        self.command = ["setpriv", "--pdeathsig", "KILL", *command]
        self.start()
        RUNNING.append(self)
        atexit.register(self.kill)

    def start(self):
        self.process = subprocess.Popen(self.command, stdin=subprocess.DEVNULL, stdout=sys.stderr)

    def kill(self):
        self.process.kill()
        self.process.wait()


def supervise_until(what, condition, seconds=90):
    def holds():
        for program in RUNNING:
            if program.process.poll() is not None:
                program.start()
        return condition()

    return wait_for(what, holds, seconds, pause=0.2)


@functools.cache
def compiled(source):
    classes = f"{os.environ['JARS']}/*:{FOLDER.name}"
    subprocess.run(["javac", "-proc:none", "-cp", classes, "-d", FOLDER.name, HERE / f"java/{source}.java"], check=True)
    return classes


def java(source, *arguments):
    """Runs a main class, with one of our source files on the class path."""
    options = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error"]
    return Program("java", *options, f"-Djava.io.tmpdir={FOLDER.name}", "-cp", compiled(source), *arguments)
