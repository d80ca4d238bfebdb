"""Runs javascript.cjs."""

import os
import subprocess

import pytest

from nodes import SECONDS_MAX


@pytest.mark.skipif("NODE_PATH" not in os.environ, reason="the SDK for JavaScript is not installed")
def test_the_sdk_for_javascript_works(nodes):
    subprocess.run(["node", "javascript.cjs", nodes.url(1), nodes.url(2)], check=True, timeout=3 * SECONDS_MAX)
