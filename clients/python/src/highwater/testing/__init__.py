"""For the tests of an application: messages to call a handler with, and a real node on free ports.

pytest finds the fixtures `highwater_node` and `highwater_client` without an import.
"""

from highwater.testing._handlers import Outcome, handle, handle_async, message, running
from highwater.testing._node import Node

__all__ = ["Node", "Outcome", "handle", "handle_async", "message", "running"]
