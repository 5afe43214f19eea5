"""Recognizes Celery's remote control and events, which kombu presents as ordinary exchanges and queues.

Rights are granted by prefix, so the names of all that a control exchange uses begin with the exchange's name.
"""

from __future__ import annotations

import sys
import traceback
from collections.abc import Iterable

from ._queues import NAME_SIZE_MAX, digest, name_prefix, readable_part

_REPLY_PREFIX = "reply."
# Celery sends a command by itself to greet the other workers, to ask for heartbeats when a monitor starts,
# and to revoke the body of a failed chord. In each case it can continue without that command.
_AUTOMATIC_SENDERS = {("celery.worker.consumer.mingle", "send_hello"),
                      ("celery.events.receiver", "wakeup_workers"),
                      ("celery.backends.base", "_handle_group_chord_error")}
_CALLERS_OF_USER_CODE = {("celery.backends.base", "_call_task_errbacks")}


def is_control_exchange(exchange: str) -> bool:
    """True for the exchange of the commands, and for that of the replies."""
    return exchange.endswith(".pidbox")


def is_reply_exchange(exchange: str) -> bool:
    return is_control_exchange(exchange) and exchange.startswith(_REPLY_PREFIX)


def is_event_exchange(exchange: str) -> bool:
    if exchange == "celeryev":
        return True
    apps = list(getattr(sys.modules.get("celery._state"), "_apps", ()))
    return any(app.configured and app.conf.event_exchange == exchange for app in apps)


def control_exchange_of(queue: str, declared_exchanges: Iterable[str]) -> str | None:
    """kombu names the queue of a worker or of a caller after its exchange, which it declares first."""
    matching = [each for each in declared_exchanges
                if is_control_exchange(each) and queue.endswith(f".{each}")]
    return max(matching, key=len) if matching else None


def reply_queue_name(exchange: str, caller: str) -> str:
    """`caller` is the routing key of the replies, which therefore need no stored binding."""
    return f"{name_prefix(exchange.removeprefix(_REPLY_PREFIX))}.reply.{digest(caller)}"


def control_queue_name(exchange: str, queue: str, incarnation: str = "") -> str:
    """With an `incarnation`, a worker shares no queue with another of its name, or with its earlier runs."""
    owner = queue.removesuffix(f".{exchange}")
    if is_reply_exchange(exchange):
        return reply_queue_name(exchange, owner)
    suffix = f"-{digest(owner + incarnation)}"
    return f"{name_prefix(exchange)}.worker.{readable_part(owner)}"[:NAME_SIZE_MAX - len(suffix)] + suffix


def is_automatic_command() -> bool:
    """Whether Celery is sending the current command by itself, so that a refusal must not become an error.

    Only the call stack tells: the message is the same as a user's, and may be pickled or signed.
    """
    for frame, _ in traceback.walk_stack(sys._getframe()):
        function = (frame.f_globals.get("__name__"), frame.f_code.co_name)
        if function in _AUTOMATIC_SENDERS or function in _CALLERS_OF_USER_CODE:
            return function in _AUTOMATIC_SENDERS
    return False


def enable_mingle(driver_type: str) -> None:
    """Lets a starting worker learn from the others which tasks are revoked, as on Redis and RabbitMQ.

    A delayed task waits on disk, so a rolling restart would otherwise undo its revocation.
    """
    if step := getattr(sys.modules.get("celery.worker.consumer.mingle"), "Mingle", None):
        step.compatible_transports = {*step.compatible_transports, driver_type}
