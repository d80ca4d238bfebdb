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
# A JVM that runs for seconds needs less of the processor like this.
SHORT_RUN = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]


class Program:
    def __init__(self, *command, stdin=subprocess.DEVNULL, stdout=sys.stderr):
        self.stdin, self.stdout = stdin, stdout
        # It must not outlive a script that is killed.
        self.command = ["setpriv", "--pdeathsig", "KILL", *command]
        self.start()
        RUNNING.append(self)
        atexit.register(self.kill)

    def start(self):
        self.process = subprocess.Popen(self.command, stdin=self.stdin, stdout=self.stdout)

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
    javac = ["javac", *(f"-J{option}" for option in SHORT_RUN), "-proc:none"]
    subprocess.run([*javac, "-cp", classes, "-d", FOLDER.name, HERE / f"java/{source}.java"], check=True)
    return classes


def java(source, *arguments, **streams):
    """Runs a main class, with one of our source files on the class path."""
    options = [*SHORT_RUN, "-Dorg.slf4j.simpleLogger.defaultLogLevel=error"]
    return Program("java", *options, f"-Djava.io.tmpdir={FOLDER.name}", "-cp", compiled(source), *arguments, **streams)
