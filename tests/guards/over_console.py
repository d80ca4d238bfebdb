"""The pages and actions of the console. Their usual fields follow from the structs that read them."""

import re
from collections.abc import Iterator
from functools import partial

from growth import Case
from over_http import SMALL_BYTES_MAX, query_case, to_form, with_body
from scene import Scene, source, usual_text

# The routes that have no struct of their own, with their texts.
OTHERS = {
    "/console/login": ("POST", "user password next"),
    "/console/logout": ("POST", ""),
    "/console/queue/set": ("POST", "topic group from"),
    "/console/export": ("GET", "topic search format"),
    "/console/dead-letters/export": ("GET", "topic group search format"),
    "/console/message/value": ("GET", "topic partition offset"),
}


def _fields(code: str, struct: str) -> dict:
    """Return the fields of the first struct with this name that can be read from a form."""
    found = re.search(
        rf"Deserialize[^{{;]*struct {struct}\b(?:\((\w+)\)| {{(.*?)^}}| {{}}|;)", code, re.DOTALL | re.MULTILINE
    )
    assert found, struct
    if found[1]:
        return _fields(code, found[1])
    fields = {}
    for name, kind in re.findall(r"^    (?:pub\S* )?(\w+): (.+),$", found[2] or "", re.MULTILINE):
        if "String" in kind:
            fields[name] = [usual_text(name)] if "Vec" in kind else usual_text(name)
        elif not kind.startswith("Option"):
            fields[name] = b"false" if kind == "bool" else b"0"
    return fields


def cases(scene: Scene) -> Iterator[tuple[str, Case]]:
    """Return a case for each path."""
    code = source("console/src/**/*.rs")
    for found in re.finditer(r'(?:impl (Page|Action) for (\w+) {\s+)?const \w*PATH: &[\w\' ]+ = "(.+)";', code):
        kind, struct, path = found.groups()
        if path not in OTHERS:
            method = "GET" if kind == "Page" else "POST"
            usual = _fields(code, struct)
        else:
            method, names = OTHERS[path]
            usual = {name: usual_text(name) for name in names.split()}
        if method == "GET":
            yield path, query_case(scene, f"GET {path}", usual)
        else:
            send = partial(with_body, scene, f"POST {path}", {"cookie": "highwater_form=t"})
            yield path, Case(usual | {"token": b"t", "confirmed": b"1"}, to_form, send, SMALL_BYTES_MAX)
