"""The routes of the HTTP API. Their usual requests follow from its specification, which the router generates."""

import json
import re
from collections.abc import Iterator
from functools import partial

from growth import Case, Entries, encoded_items, entries
from scene import APP, Scene, authorization, usual_text

HEAD_BYTES_MAX = 30 << 10
SMALL_BYTES_MAX = 240 << 10
LARGE_BYTES_MAX = 17 << 20
IN_PATHS = {"partition": "0", "offset": "0", "node": "1"}
# The operations are those of gRPC, which has a case for each. These have the kinds of lists that JSON can make long.
CALLS = {
    "AlterTopic": {"name": APP, "set": entries("a", APP), "unset": [APP]},
    "SeekGroup": {"group": APP, "targets": [{"topic": APP}]},
}


def to_json(value: object) -> bytes:
    """Encode a request as JSON."""
    if isinstance(value, dict):
        value = Entries({"key": name, "value": part} for name, part in value.items())
    if isinstance(value, Entries):
        return b"{%b}" % b",".join(encoded_items(value, lambda it: to_json(it["key"]) + b":" + to_json(it["value"])))
    if isinstance(value, list):
        return b"[%b]" % b",".join(encoded_items(value, to_json))
    return json.dumps(value.decode() if isinstance(value, bytes) else value).encode()


def to_form(value: object, name: str = "") -> bytes:
    """Encode a request as a query or a form, in which a list repeats its name."""
    if isinstance(value, dict):
        return b"&".join(to_form(part, field) for field, part in value.items())
    if isinstance(value, list):
        return b"&".join(encoded_items(value, partial(to_form, name=name)))
    text = value.decode() if isinstance(value, bytes) else str(value)
    return f"{name}={text}".replace('"', "%22").encode()


def with_body(scene: Scene, route: str, headers: dict[str, str], user: str | None, body: bytes) -> object:
    """Send a request. A route is a method and a path."""
    status, text = scene.http(*route.split(), body, headers | authorization(user))
    return status, text[:200]


def query_case(scene: Scene, route: str, usual: dict) -> Case:
    """Return the case of a route that reads its query."""

    def send(user: str | None, query: bytes) -> object:
        return with_body(scene, f"{route}?{query.decode()}", {}, user, b"")

    return Case(usual, to_form, send, HEAD_BYTES_MAX)


def one_option_each(fields: dict, required: list[str]) -> list[dict]:
    """Return the required fields with each other text or list. Together, options would often contradict each other."""
    base = {name: fields[name] for name in required}
    options = [name for name, value in fields.items() if name not in base and isinstance(value, str | list | dict)]
    constant = {name: value.encode() if isinstance(value, str) else value for name, value in base.items()}
    return [base, *(constant | {name: fields[name]} for name in options)]


def _resolved(schema: dict, named: dict) -> dict:
    if "$ref" in schema:
        return _resolved(named[schema["$ref"].split("/")[-1]], named)
    return _resolved(schema["oneOf"][-1], named) if "oneOf" in schema else schema


def _usual(name: str, schema: dict, named: dict) -> object:
    schema = _resolved(schema, named)
    kinds = schema.get("type", "")
    if "properties" in schema:
        return {field: _usual(field, part, named) for field, part in schema["properties"].items()}
    if "array" in kinds:
        return [_usual(name, schema["items"], named)]
    if "string" in kinds:
        return usual_text(name)
    if "object" in kinds:
        return entries("a", APP)
    # A schema without a type allows any JSON.
    return (False if "boolean" in kinds else 0) if kinds else [{"a": 0}]


def cases(scene: Scene) -> Iterator[tuple[str, Case]]:
    """Return the cases for each operation of the specification."""
    specification = scene.ask("GET", "/v1/openapi.json")
    del specification["paths"]["/v1/calls/{call}"]
    for name, usual in CALLS.items():
        route = f"POST /v1/calls/{name}"
        yield route, Case(usual, to_json, partial(with_body, scene, route, {}), SMALL_BYTES_MAX)
    named = specification["components"]["schemas"]
    for path, operations in specification["paths"].items():
        for method, operation in operations.items():
            route = f"{method.upper()} " + re.sub(r"{(\w+)}", lambda it: IN_PATHS.get(it[1], APP), path)
            in_query = [it for it in operation.get("parameters", []) if it["in"] == "query"]
            fields = {it["name"]: _usual(it["name"], it["schema"], named) for it in in_query}
            for usual in one_option_each(fields, [it["name"] for it in in_query if it["required"]]):
                yield route, query_case(scene, route, usual)
            if "requestBody" not in operation:
                continue
            schema = _resolved(operation["requestBody"]["content"]["application/json"]["schema"], named)
            body = _usual("", schema, named)
            if path.endswith("/batch"):
                body = {"messages": [{"key": APP, "value": [{"a": 0}], "headers": entries("a", [APP])}]}
            bytes_max = LARGE_BYTES_MAX if path.endswith(("/messages", "/batch", "/jobs")) else SMALL_BYTES_MAX
            if path.endswith("/settle"):
                body = {outcome: [{"lease": APP}] for outcome in body}
            for usual in one_option_each(body, schema.get("required", [])) if isinstance(body, dict) else [body]:
                yield route, Case(usual, to_json, partial(with_body, scene, route, {}), bytes_max)
