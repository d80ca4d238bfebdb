"""The commands of Redis."""

import re
from collections.abc import Iterator
from functools import partial

from growth import Case, encoded_items
from scene import PASSWORD, STREAM, Scene, source

# The words behind each command, and other forms behind a bar. Words in capitals and numbers stay as they are.
# Parentheses repeat, and `#` is the number of repetitions. `key` is the stream.
FORMS = {
    "xadd": "key * (field,value) | app * value value (field,value)",
    "xack": "key app (1-2)",
    "xreadgroup": "GROUP app app STREAMS (key) 0",
    "xread": "STREAMS (key) 0",
    "xdel": "key (1-2)",
    "publish spublish": "app text",
    "xlen type persist ttl pttl expiretime pexpiretime": "key",
    "xrange": "key - + COUNT 1000000000",
    "xrevrange": "key + - COUNT 1000000000",
    "xtrim": "key MAXLEN 1000",
    "xdelex": "key ACKED IDS # (1-2)",
    "xackdel": "key app ACKED IDS # (1-2)",
    "xsetid": "key 9999999999999-0",
    "xgroup": "CREATE key app-new 0 | CREATECONSUMER key app name | SETID key app-new 0 | DESTROY key app-new",
    "xpending": "key app - + 1000000000 name",
    "xclaim": "key app name 0 (1-1) FORCE",
    "xautoclaim": "key app name 0 0 COUNT 1000000",
    "xnack": "key app SILENT IDS # (1-1)",
    "xinfo": "STREAM key FULL COUNT 0 | CONSUMERS key app",
    "subscribe psubscribe ssubscribe unsubscribe punsubscribe sunsubscribe": "(app)",
    "pubsub": "CHANNELS *a | NUMSUB (app)",
    "del unlink": "(app-none)",
    "exists": "(key)",
    "expire pexpire expireat pexpireat": "key 9999999999999 (NX)",
    "scan": "0 (MATCH,*a) COUNT 1000000",
    "keys": "*a",
    "set": "app-lock value NX PX 1000",
    "eval evalsha": "script # (app-lock) value",
    "script": "LOAD script | EXISTS (hash)",
    "zadd": "app-set (1,member)",
    "zcount": "app-set 0 9",
    "zcard get": "app-set",
    "zrange zrevrange": "app-set 0 -1 (WITHSCORES)",
    "zrangebyscore": "app-set 0 9 (LIMIT,0,1000000000)",
    "zrevrangebyscore": "app-set 9 0 (LIMIT,0,1000000000)",
    "zscore": "app-set member",
    "zrem": "app-set (member)",
    "zpopmin": "app-set 1000000000",
    "memory": "USAGE key (SAMPLES,0)",
    "flushdb flushall": "(SYNC)",
    "wait": "1 1000000000",
    "dbsize multi exec discard time role reset quit": "",
    "select ping echo": "text",
    "client": "SETNAME name | SETINFO LIB-NAME name | LIST | LIST ID (1) | UNBLOCK 1 reason",
    "info": "(all)",
    "command": "INFO (xadd) | DOCS (xadd)",
    "hello": "3 (SETNAME,name)",
    "auth": "user password",
}


def _usual(word: str) -> object:
    if word.startswith("("):
        return [dict(enumerate(map(_usual, word.strip("()").split(","))))]
    if word == "key":
        return STREAM
    return word if re.search("[a-z]", word) else word.encode()


def _bulk(word: str | bytes) -> bytes:
    return b"$%d\r\n%b\r\n" % (len(word), word.encode() if isinstance(word, str) else word)


def _encode(command: dict) -> bytes:
    words = list(command.values())
    repeated = next((word for word in words if isinstance(word, list)), [])
    items = encoded_items(repeated, lambda item: b"".join(map(_bulk, item.values())))
    parts = [b"".join(items) if it is repeated else _bulk(str(len(items)) if it == b"#" else it) for it in words]
    if b"STREAMS" in words:
        # Each key has its own id.
        parts[-1] *= len(items)
    body = b"".join(parts)
    return b"*%d\r\n%b" % (body.count(b"$"), body)


def _call(scene: Scene, user: str | None, command: bytes) -> bytes:
    with scene.connect("redis") as link, link.makefile("rb") as answers:
        if user:
            link.sendall(f"AUTH {user} {PASSWORD}\r\n".encode())
            assert answers.readline() == b"+OK\r\n"
        link.sendall(command + b"QUIT\r\n")
        return answers.read()[:200]


def cases(scene: Scene) -> Iterator[tuple[str, Case]]:
    """Return the cases for each row of the front's table."""
    forms = {name: text for names, text in FORMS.items() for name in names.split()}
    table = source("redis/src/commands.rs").split("\ncommands! {")[1].split("\n}")[0]
    assert set(re.findall(r'"(\w+)"', table)) == set(forms)
    for name, text in forms.items():
        for form in text.split("|"):
            usual = dict(enumerate([name.encode(), *map(_usual, form.split())]))
            # Each id is one search of the log on another thread, so more ids would only make the test longer.
            yield name, Case(usual, _encode, partial(_call, scene), 16 << 20, 2_000 if "(1-" in form else 65_500)
