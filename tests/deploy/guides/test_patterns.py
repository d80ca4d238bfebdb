"""The programs of examples/patterns, against a real node and a real PostgreSQL, and with failures at the worst moment.

The driver for PostgreSQL is installed into the folder GUIDES_TOOLS.
"""

import contextlib
import os
import shutil
import signal
import sqlite3
import subprocess
import sys
import tempfile
import zlib
from pathlib import Path

import pytest
from clusters import running
from nodes import BINARY, until
from pages import ROOT, Terminal

PATTERNS = ROOT / "examples/patterns"


@pytest.fixture
def terminal(tmp_path):
    for program in PATTERNS.glob("*.py"):
        shutil.copy(program, tmp_path)
    aliases = {"python": sys.executable, "highwater": BINARY}
    with running() as node:
        variables = {"HIGHWATER_SERVER": node.address("grpc"), "PYTHONUNBUFFERED": "1"}
        with contextlib.closing(Terminal(tmp_path, aliases, variables)) as opened:
            yield opened


@pytest.fixture(scope="module")
def driver():
    """Return the folder with the requirements of the patterns."""
    requirements = PATTERNS / "requirements.txt"
    folder = Path(os.environ["GUIDES_TOOLS"]) / f"patterns-{zlib.crc32(requirements.read_bytes())}"
    if not folder.exists():
        pip = [sys.executable, "-m", "pip", "install", "--retries=1", "--target", folder, "-r", requirements]
        ran = subprocess.run(pip, capture_output=True, text=True, check=False)
        if ran.returncode:
            pytest.skip(f"psycopg cannot be installed: {ran.stderr}")
    return str(folder)


@pytest.fixture
def database_url():
    """Run a PostgreSQL that listens only on a socket in its own folder."""
    initdb = shutil.which("initdb") or max(Path("/usr/lib/postgresql").glob("*/bin/initdb"), default=None)
    if not initdb:
        pytest.skip("no PostgreSQL; install the package postgresql")
    programs = Path(initdb).resolve().parent
    # PostgreSQL refuses to run as root, and another user may have no access to TMPDIR.
    user = "nobody" if os.getuid() == 0 else None
    with tempfile.TemporaryDirectory(dir="/tmp") as folder:
        if user:
            shutil.chown(folder, user)
        options = ["--no-sync", "--no-locale", "--encoding=UTF8", "--auth=trust", "--username=shop"]
        subprocess.run([initdb, *options, "data"], cwd=folder, user=user, check=True)
        url = f"postgresql://shop@/postgres?host={folder}"
        command = [programs / "postgres", "-D", "data", "-k", folder, "-h", "", "-F"]
        with subprocess.Popen(command, cwd=folder, user=user) as server:
            try:
                until("PostgreSQL serves", lambda: subprocess.call([programs / "pg_isready", "-d", url]) == 0)
                yield url
            finally:
                server.send_signal(signal.SIGINT)


def in_billing(terminal, statement):
    with contextlib.closing(sqlite3.connect(terminal.folder / "billing.db")) as database:
        return database.execute(statement).fetchall()


def test_an_order_is_charged_once_although_it_is_repeated_or_its_charge_fails(terminal):
    terminal.follow("patterns.md", "Idempotent consumer")
    assert in_billing(terminal, "SELECT * FROM charges") == [("anna", 450)]

    # The first of these fails after its ID was inserted. If the ID stayed, the second would be skipped.
    terminal.run("highwater queue set sales --group charging --max-attempts 1")
    terminal.run("""highwater produce sales '{"id": "order-9", "customer": "paul", "cents": null}'""")
    terminal.run("""highwater produce sales '{"id": "order-9", "customer": "paul", "cents": 5}'""")
    terminal.run_until("python idempotent_consumer.py", ["charged order-9"])
    assert in_billing(terminal, "SELECT * FROM charges") == [("anna", 450), ("paul", 5)]


def test_the_outbox_loses_no_event_and_invents_none(driver, database_url, terminal):
    def sql(statement):
        return terminal.run(f'psql -XAt "{database_url}" -c "{statement}"').split()

    terminal.environment |= {"DATABASE_URL": database_url, "PYTHONPATH": driver}
    terminal.follow("patterns.md", "Outbox")

    # An order whose event cannot be stored is not stored either.
    sql("ALTER TABLE outbox ADD CHECK (key <> 'refused')")
    terminal.run("python outbox.py place order-0 refused 1", fails=True)
    assert sql("SELECT id FROM orders ORDER BY id") == ["order-2", "order-3"]

    # A reference to the event makes the relay fail between publishing and deleting it.
    terminal.run("python outbox.py place order-4 anna 20")
    sql("CREATE TABLE obstacle (id bigint REFERENCES outbox); INSERT INTO obstacle SELECT id FROM outbox")
    terminal.run("python outbox.py relay", fails=True)
    sql("DROP TABLE obstacle")
    terminal.run_until("python outbox.py relay", ["published order-4"])
    assert sql("SELECT id FROM outbox") == []

    handled = ["charged order-2", "charged order-3", "charged order-4", "skipped order-4"]
    terminal.run_until("python idempotent_consumer.py", handled)
    assert in_billing(terminal, "SELECT sum(cents) FROM charges") == [(1020,)]


def test_a_request_gets_its_reply_or_the_reason(terminal):
    terminal.follow("patterns.md", "Request and reply")


def test_a_retry_holds_up_the_later_steps_of_its_parcel(terminal):
    terminal.follow("patterns.md", "Ordering by key")
    lines = terminal.programs[0].lines()
    assert [line for line in lines if line.startswith("A")] == ["A failed", "A packed", "A shipped"]
    assert [line for line in lines if line.startswith("B")] == ["B packed", "B shipped"]


@pytest.mark.parametrize(
    "check", ["ruff format --no-cache --check", "ruff check --no-cache", "mypy --strict --cache-dir=/dev/null"]
)
def test_the_programs_pass(check, driver):
    environment = os.environ | {"PYTHONPATH": driver}
    subprocess.run([sys.executable, "-m", *check.split(), "."], cwd=PATTERNS, env=environment, check=True)
