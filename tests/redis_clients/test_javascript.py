"""Runs javascript.cjs."""

import os
import subprocess

import pytest

from nodes import SECONDS_MAX


@pytest.mark.skipif("NODE_PATH" not in os.environ, reason="node-redis is not installed")
def test_node_redis_works(nodes):
    subprocess.run(
        ["node", "javascript.cjs", nodes.address("redis", 1), nodes.address("redis", 2)],
        check=True,
        timeout=3 * SECONDS_MAX,
    )
