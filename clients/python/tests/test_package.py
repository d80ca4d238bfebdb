"""The package as a user gets it: installed outside the checkout, and used as the manual shows."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
import sysconfig
import venv
from pathlib import Path

import pytest
from conftest import BINARY, Node

ROOT = Path(__file__).parents[3]
EXAMPLES = ROOT / "examples/python"


def run(folder: Path, *command: str | Path, **variables: str) -> str:
    """Run a command that must succeed, and return its output."""
    # In a hook of Git, its variables would direct the commands to the checkout.
    environment = {name: value for name, value in os.environ.items() if not name.startswith(("GIT_", "PYTHONPATH"))}
    environment |= {"HIGHWATER_BINARY": str(Path(BINARY).resolve()), "GIT_CONFIG_GLOBAL": os.devnull, **variables}
    ran = subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True, check=False)
    assert ran.returncode == 0, ran.stdout + ran.stderr
    return ran.stdout


def requirement(source: str, folder: Path) -> str:
    """Return what pip is to install: a source distribution, from which it builds the wheel, or a Git URL."""
    package = folder / "clients/python"
    shutil.copytree(ROOT / "clients/python", package, ignore=shutil.ignore_patterns(".*", "__pycache__", "dist"))
    if source == "package":
        run(package, sys.executable, "-m", "hatchling", "build", "--target", "sdist")
        return str(next(package.glob("dist/*.tar.gz")))
    if not shutil.which("git"):
        pytest.skip("git is not installed")
    run(folder, "git", "init")
    run(folder, "git", "add", ".")
    run(folder, "git", "-c", "user.name=test", "-c", "user.email=test@example.com", "commit", "--message=Add a client")
    return f"git+{folder.as_uri()}#subdirectory=clients/python"


@pytest.mark.parametrize("source", ["package", "git"])
def test_an_installed_client_passes_the_tests_of_the_manual(source: str, tmp_path: Path) -> None:
    """The new environment borrows the dependencies of this one, so that nothing is downloaded."""
    venv.create(tmp_path / "venv", symlinks=True)
    python = tmp_path / "venv/bin/python"
    packages = next(tmp_path.glob("venv/lib/*/site-packages"))
    (packages / "dependencies.pth").write_text(sysconfig.get_path("purelib"))
    options = ["--no-index", "--no-deps", "--no-build-isolation", "--no-cache-dir", "--ignore-installed"]
    run(tmp_path, python, "-m", "pip", "install", *options, requirement(source, tmp_path / "source"))
    shutil.rmtree(tmp_path / "source")

    shop = shutil.copytree(EXAMPLES, tmp_path / "shop")
    assert str(packages) in run(shop, python, "-c", "import highwater; print(highwater.__file__)")
    page = (ROOT / "docs/start/testing.md").read_text()
    blocks = re.findall(r"^```python\n(.*?)^```", page, re.DOTALL | re.MULTILINE)
    assert blocks
    (shop / "test_page.py").write_text("\n".join(blocks))
    run(shop, python, "-m", "pytest", "test_page.py", "test_prices.py")


def test_the_examples_print_what_the_guide_shows(node: Node) -> None:
    """The examples with a cache are run by `tests/clients/examples.rs`."""
    guide = (ROOT / "docs/start/python.md").read_text()
    server = {"HIGHWATER_SERVER": node.address}
    with subprocess.Popen([sys.executable, EXAMPLES / "prices.py"], env=os.environ | server) as worker:
        try:
            for name in ("replay.py", "ask.py"):
                printed = run(EXAMPLES, sys.executable, name, **server)
                assert f"$ python {name}\n{printed}```" in guide
        finally:
            worker.kill()
