"""The actions of SQS, SNS and STS. Their usual requests follow from the models of Amazon's SDK."""

import re
from collections.abc import Iterator
from functools import partial

from botocore.model import Shape
from botocore.session import get_session

from growth import Case, Entries, encoded_items, entries
from over_http import one_option_each, to_form, to_json, with_body
from scene import APP, SNS_TOPIC, SQS_QUEUE, Scene, authorization, source, usual_text

BYTES_MAX = 7 << 20
ITEMS_MAX = 1_900
FORM = {"content-type": "application/x-www-form-urlencoded"}
# The attributes whose values the node parses.
PARSED = {"sqs": ["Policy", "RedrivePolicy", "RedriveAllowPolicy"], "sns": ["Policy", "DeliveryPolicy", "FilterPolicy"]}


def _to_query(value: object, name: str = "") -> bytes:
    if isinstance(value, dict):
        return b"&".join(_to_query(part, f"{name}.{field}".lstrip(".")) for field, part in value.items())
    if isinstance(value, list):
        place = f"{name}.{'entry' if isinstance(value, Entries) else 'member'}.#"
        items = encoded_items(value, partial(_to_query, name=place))
        query = b"&".join(it.replace(place.encode(), f"{place[:-1]}{at}".encode()) for at, it in enumerate(items, 1))
        if name.endswith("MessageAttributes"):
            return query.replace(b".key=", b".Name=").replace(b".value.", b".Value.")
        return query
    return to_form(value, name)


def _usual(name: str, shape: Shape, known: dict) -> object:
    if name in known:
        return known[name]
    if shape.type_name == "structure":
        wanted = [*shape.required_members, "StringValue", "MessageAttributes"]
        return {field: _usual(field, part, known) for field, part in shape.members.items() if field in wanted}
    if shape.type_name == "list":
        return [_usual("", shape.member, known)]
    if shape.type_name == "map":
        return entries(APP, _usual("", shape.value, known))
    return usual_text(name) if shape.type_name == "string" else 1


def _requests(service: str, shape: Shape, known: dict) -> Iterator[dict]:
    fields = {name: _usual(name, part, known) for name, part in shape.members.items()}
    needed = [name for name in ("TopicArn", "Endpoint", "AttributeValue") if name in fields]
    for usual in one_option_each(fields, [*shape.required_members, *needed]):
        if "Attributes" in usual:
            yield from (usual | {"Attributes": entries(name, "{}")} for name in PARSED[service])
        elif "AttributeName" in usual:
            yield from (usual | {"AttributeName": name.encode()} for name in PARSED[service])
        elif "MessageStructure" in usual:
            yield usual | {"MessageStructure": b"json", "Message": '{"default":"a"}'}
        else:
            yield usual


def subscribe(scene: Scene, more: str = "") -> dict[str, bytes]:
    """Subscribe the queue to the topic, and return the ARNs by the names of their parameters."""

    def arn_from(query: str) -> bytes:
        _, text = scene.http("GET", f"/?Version=2010-03-31&{query}", b"", authorization(APP))
        return re.findall(rb"Arn>(arn:[^<]+)", text)[0]

    topic = arn_from(f"Action=CreateTopic&Name={SNS_TOPIC}")
    queue = topic.replace(SNS_TOPIC.encode(), SQS_QUEUE.encode()).replace(b":sns:", b":sqs:")
    own = arn_from(f"Action=Subscribe&Protocol=sqs&TopicArn={topic.decode()}&Endpoint={queue.decode()}{more}")
    return {"TopicArn": topic, "ResourceArn": topic, "Endpoint": queue, "SourceArn": queue, "SubscriptionArn": own}


def cases(scene: Scene) -> Iterator[tuple[str, Case]]:
    """Return the cases for each action that the front dispatches."""
    constants = {"QueueUrl": SQS_QUEUE.encode(), "Protocol": b"sqs", "DataType": b"String.Array", "StringValue": "[]"}
    for service, file in (("sqs", "messages"), ("sqs", "queues"), ("sns", "sns"), ("sts", "sts")):
        model = get_session().get_service_model(service)
        for action in re.findall(r'(?:^ {8}|action != )"(\w+)" (?:=>|{)', source(f"sqs/src/{file}.rs"), re.MULTILINE):
            known = constants | {"QueueName": "app-new", "Name": "app-new"} | subscribe(scene)
            for usual in _requests(service, model.operation_model(action).input_shape, known):
                if service == "sqs":
                    send = partial(with_body, scene, "POST /", {"x-amz-target": f"AmazonSQS.{action}"})
                else:
                    send = partial(with_body, scene, f"POST /?Action={action}&Version={model.api_version}", FORM)
                encode = to_json if service == "sqs" else _to_query
                yield f"{service}:{action}", Case(usual, encode, send, BYTES_MAX, ITEMS_MAX)
