"""Reads the pages of docs/start, runs their commands, and compares the output with what they show."""

import os
import re
import shlex
import signal
import subprocess
from pathlib import Path

from nodes import until

ROOT = Path(__file__).resolve().parents[3]
# The timeout of each command; long, because the machine may be busy.
SECONDS_MAX = 120


def blocks(page: str, language: str, heading: str = "") -> list[str]:
    """Return the code blocks of a page, or of one of its sections."""
    text = (ROOT / "docs/start" / page).read_text()
    if heading:
        text = text.split(f"\n## {heading}\n")[1].split("\n## ")[0]
    found = re.findall(rf"^```{language}\n(.*?)^```", text, re.MULTILINE | re.DOTALL)
    assert found, f"{page} has no block of {language} under '{heading}'"
    return found


class Program:
    """A command that runs until Ctrl-C."""

    def __init__(self, process: subprocess.Popen[bytes], output: Path) -> None:
        self.process = process
        self.output = output

    def lines(self) -> list[str]:
        """Return what it has printed so far."""
        return self.output.read_text().splitlines()

    def wait_for(self, expected: list[str]) -> None:
        """Wait until it has printed these lines, in any order."""

        def has_printed() -> bool:
            assert self.process.poll() is None, f"{self.process.args} has ended"
            return set(expected) <= set(self.lines())

        until(f"{self.process.args} prints {expected}", has_printed, SECONDS_MAX)

    def interrupt(self) -> None:
        """Press Ctrl-C, and expect an orderly end."""
        self.process.send_signal(signal.SIGINT)
        assert self.process.wait(SECONDS_MAX) == 0


class Terminal:
    """Runs commands in a folder. `aliases` maps the first words of a command to the program that stands for them."""

    def __init__(self, scratch: Path, aliases: dict[str, str], variables: dict[str, str]) -> None:
        self.scratch = scratch
        self.folder = scratch
        self.aliases = aliases
        self.environment = os.environ | variables
        self.programs: list[Program] = []

    def _words(self, command: str) -> list[str]:
        for alias, program in self.aliases.items():
            if command.startswith(alias):
                return [program, *shlex.split(command.removeprefix(alias), comments=True)]
        return shlex.split(command)

    def run(self, command: str, *, fails: bool = False) -> str:
        """Run a command to its end, and return its standard output."""
        ran = subprocess.run(
            self._words(command),
            cwd=self.folder,
            env=self.environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=SECONDS_MAX,
            check=False,
        )
        assert bool(ran.returncode) == fails, f"{command}\n{ran.stdout}\n{ran.stderr}"
        return ran.stdout

    def start(self, command: str) -> Program:
        """Start a command that keeps running."""
        output = self.scratch / f"output-{len(self.programs)}"
        # A background job of a shell ignores SIGINT, and Python would inherit that.
        words = ["env", "--default-signal=INT", *self._words(command)]
        with output.open("wb") as file:
            process = subprocess.Popen(words, cwd=self.folder, env=self.environment, stdout=file)
        self.programs.append(Program(process, output))
        return self.programs[-1]

    def run_until(self, command: str, expected: list[str]) -> None:
        """Run a command until it has printed these lines and no others, and press Ctrl-C."""
        program = self.start(command)
        program.wait_for(expected)
        program.interrupt()
        assert sorted(program.lines()) == sorted(expected), program.lines()

    def follow(self, page: str, heading: str) -> None:
        """Run the commands of a section. Where the page shows their output, it must be the real one."""
        transcript = "\n" + "".join(blocks(page, "console", heading))
        for step in transcript.split("\n$ ")[1:]:
            command, *expected = step.splitlines()
            if command.endswith("# in the second terminal"):
                self.start(command).wait_for(expected)
            elif expected[-1:] == ["^C"]:
                self.run_until(command, expected[:-1])
            else:
                printed = self.run(command)
                assert not expected or printed.splitlines() == expected, f"{command}\n{printed}"

    def close(self) -> None:
        """End all programs. If the test has failed, pytest shows their output."""
        for program in self.programs:
            program.process.kill()
            program.process.wait()
            print(program.process.args, program.lines())
