"""Finds the drivers of the clients."""

import shutil
import sys
from pathlib import Path

import pytest

HERE = Path(__file__).parent


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add the options that locate the clients for Rust and Node.js."""
    parser.addoption("--rust-driver", help="the compiled driver of the Rust client")
    parser.addoption("--node-modules", help="a directory node_modules with the client for Node.js")


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    """Name the clients that were left out."""
    for client, option in {"Rust": "--rust-driver", "Node.js": "--node-modules"}.items():
        if not config.getoption(option):
            terminalreporter.write_line(f"SKIPPED: the client for {client}: {option} is not given")


@pytest.fixture(scope="session")
def drivers(pytestconfig: pytest.Config, tmp_path_factory: pytest.TempPathFactory) -> dict[str, list[str]]:
    """Return the command that starts the driver of each client."""
    commands = {"python": [sys.executable, "-u", str(HERE / "driver.py")]}
    if program := pytestconfig.getoption("--rust-driver"):
        commands["rust"] = [program]
    if packages := pytestconfig.getoption("--node-modules"):
        # An ES module finds packages only beside itself.
        folder = tmp_path_factory.mktemp("node")
        (folder / "node_modules").symlink_to(Path(packages).resolve())
        commands["node"] = ["node", shutil.copy(HERE / "../../clients/node/test/scenario-driver.mjs", folder)]
    return commands
