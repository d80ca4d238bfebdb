"""Compares the pages with the programs that they quote, and the Dockerfile with the workspace that it builds."""

import re
import subprocess

import pytest
from pages import ROOT, blocks


@pytest.mark.parametrize(
    ("page", "language", "files"),
    [("tutorial.md", "rust", "tutorial/*.rs"), ("patterns.md", "python", "patterns/*.py")],
)
def test_a_page_quotes_its_programs_as_they_are(page, language, files):
    sources = "".join(file.read_text() for file in (ROOT / "examples").glob(files))
    for block in blocks(page, language):
        assert block in sources


def dependencies(workspace):
    tree = ["cargo", "tree", "--frozen", "--edges=no-dev", "--format={p} {f}"]
    return subprocess.check_output(tree, cwd=workspace, text=True).replace(f"({workspace}/", "(")


def test_the_cached_layer_of_the_image_has_the_dependencies_of_the_server(tmp_path):
    dockerfile = (ROOT / "deploy/Dockerfile").read_text().replace("\\\n", "")
    [command] = re.findall(r"^RUN (mkdir /manifests .*)", dockerfile, re.MULTILINE)
    copy = tmp_path / "manifests"
    subprocess.run(["sh", "-c", command.replace("/manifests", str(copy))], cwd=ROOT, check=True)
    assert dependencies(copy) == dependencies(ROOT)
