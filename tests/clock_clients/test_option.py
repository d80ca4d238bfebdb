"""Who may move the clock, on which nodes, and what happens to credentials."""

import json
import os
import subprocess
from contextlib import closing
from urllib.error import HTTPError

import pytest

from api import DAY, ask
from nodes import BINARY, SECONDS_MAX, Nodes
from sdk import client


def run(line, **variables):
    command = [BINARY, *line.split()]
    env = os.environ | variables
    return subprocess.run(command, env=env, capture_output=True, text=True, timeout=SECONDS_MAX, check=False)


def start_and_kill(line):
    with subprocess.Popen([BINARY, *line.split()], stdout=subprocess.PIPE, text=True) as process:
        assert "ready\n" in process.stdout
        process.kill()


def test_a_server_refuses_with_the_remedy(tmp_path):
    with closing(Nodes(tmp_path, 1, {})) as nodes:
        nodes.start()
        with pytest.raises(HTTPError, match="501") as refusal:
            nodes.http("/v1/clock/advance", b'{"by":"1s"}', {"content-type": "application/json"})
        assert "highwater dev --test-clock" in json.load(refusal.value)["detail"]
    assert "unexpected argument '--test-clock'" in run("server --test-clock").stderr


def test_several_nodes_and_existing_data_are_refused(tmp_path):
    dev = f"dev --listen 127.0.0.1:0 --data {tmp_path}"
    assert "leave out --nodes" in run(f"{dev} --test-clock --nodes 3").stderr
    start_and_kill(dev)
    assert "name an empty directory" in run(f"{dev} --test-clock").stderr


def test_no_node_starts_on_the_data_of_a_test_clock(tmp_path):
    options = f"--listen 127.0.0.1:0 --data {tmp_path}/data"
    start_and_kill(f"dev {options} --test-clock")
    (tmp_path / "node.toml").touch()
    assert "name an empty directory" in run(f"dev {options} --test-clock").stderr
    assert "written with --test-clock" in run(f"dev {options}").stderr
    assert "written with --test-clock" in run(f"server --config {tmp_path}/node.toml {options}").stderr


def test_an_invalid_advance_leaves_the_clock(node):
    before = node.advance(0)
    for body in ({}, {"by": "-1s"}, {"by": 5}, {"by": "36500d"}, {"by": "2d", "to": "2d"}):
        with pytest.raises(HTTPError, match="400"):
            ask(node, "POST clock/advance", body)
    with pytest.raises(RuntimeError, match="at most 100 years"):
        node.advance(36_500 * DAY)
    assert (node.advance(0) - before).days == 0


def test_tokens_and_signed_requests_outlast_an_advance(node):
    options = f"--server {node.address} -o json"
    admin = json.loads(run(f"user create admin {options}").stdout)
    login = {"HIGHWATER_USER": "admin", "HIGHWATER_PASSWORD": admin["password"]}
    token = json.loads(run(f"token create tests admin --expires 1h {options}", **login).stdout)["secret"]
    key = json.loads(run(f"access-key create tests admin --expires 1h {options}", **login).stdout)
    with pytest.raises(HTTPError, match="401"):
        ask(node, "POST clock/advance", {"by": "3d"})
    ask(node, "POST clock/advance", {"by": "3d"}, token)
    client("sqs", node.http_url, key["id"], key["secret"]).create_queue(QueueName="orders")
    assert len(ask(node, "GET queues", token=token)["queues"]) == 1
