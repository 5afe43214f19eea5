"""A topic: subscribing queues, and publishing to them."""

from __future__ import annotations

import collections
from collections.abc import Iterable
from ctypes import byref, c_int

from . import _lazy as views
from ._call import Call, blocking, interruptibly, item_error
from ._errors import InvalidArgument
from ._json import encode_json
from ._member import Member
from ._native import Handle, c_text, invoke, library
from ._options import Body, Option, make_options, to_bytes
from ._queue import Outgoing, Queue, encode_messages, start_batch
from ._record import fetch_record
from ._results import Outcomes
from ._sends import awaitable_send
from ._typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    import typing

    class Published(typing.NamedTuple):
        queues: int
        deduplicated: bool
else:
    Published = collections.namedtuple("Published", ["queues", "deduplicated"])
    Published.__annotations__ = Published.__new__.__annotations__ = {"queues": int, "deduplicated": bool}
    Published.__doc__ = "How many `queues` matched a publish, and whether all of them saw a duplicate in it."


def _read_one(results: Handle) -> Published:
    if error := item_error(results, 0):
        raise error._copy()
    return Published(library.peerq_results_queues(results, 0),
                     bool(library.peerq_results_deduplicated(results, 0)))


def _read_all(results: Handle) -> list[Published]:
    outcomes = Outcomes(results)
    return outcomes.checked([Published(queues, bool(deduplicated))
                             for queues, deduplicated in zip(outcomes.queues, outcomes.deduplicated)])


class Topic(Member):
    """A list of queues that each get a copy of a message. Any thread or child process may use it."""

    _kind = "topic"

    def _name_of(self, queue: Queue | str) -> str:
        if not isinstance(queue, Queue):
            return queue
        if queue._service._name != self._service._name:
            raise InvalidArgument(f"the queue {queue.name!r} belongs to another service than the topic")
        return queue.name

    def subscribe(self, queue: Queue | str, subjects: str | Iterable[str] | None = None,
                  **options: Option) -> Queue:
        """Declares the queue as `Service.queue` does, subscribes it, and returns it.

        It gets the later messages whose subject begins with one of `subjects`. If there are none, a new
        subscriber gets all, and an existing one keeps its subjects unless the call has resubscribe="replace".
        A call that would take a subject from the queue is refused, unless it has resubscribe="add" or
        resubscribe="replace". It needs a quorum, except that a starting peer may log a warning and answer
        from its own catalog.
        """
        return Queue._open(self._service, self._name_of(queue), library.peerq_topic_subscribe,
                           make_options({"subjects": subjects, **options}), owner=self._handle)

    def unsubscribe(self, queue: Queue | str) -> bool:
        """Ends a subscription, and returns whether there was one. The queue and its messages stay."""
        name = c_text(self._name_of(queue), "the queue name")
        removed = c_int()
        interruptibly(invoke, library.peerq_topic_unsubscribe, self._handle.get(), name, byref(removed))
        return bool(removed)

    def _publish(self, body: Body, *, subject: str | bytes | None = None,
                 **options: Option) -> Call[Published]:
        """Stores the message durably in every matching subscriber, or raises and stores it in none.

        `options` are those of `Queue.send`. If no subscriber matches, the result's `queues` is 0.
        """
        data = to_bytes(body, "the body")
        options["subject"] = subject
        return start_batch(_read_one, library.peerq_publish_start, self._handle, [data], [None], options)

    def _publish_batch(self, messages: Iterable[Body | Outgoing], *, atomic: bool = False,
                       **options: Option) -> Call[list[Published]]:
        """Publishes up to 1,000 messages. `options` are those of `publish`, and apply to all of them.

        If some fail, it raises BatchError and the others are stored. An `atomic` batch stores all or none.
        """
        bodies, each = encode_messages("publish_batch", messages)
        if not bodies:
            return Call.finished([])
        options["atomic"] = atomic
        return start_batch(_read_all, library.peerq_publish_start, self._handle, bodies, each, options)

    publish = blocking(_publish)
    publish_async = awaitable_send(_publish)
    publish_batch = blocking(_publish_batch)
    publish_batch_async = awaitable_send(_publish_batch)

    def publish_json(self, value: object, **options: Any) -> Published:
        """Publishes a value, encoded as by `Queue.send_json`. `options` are those of `publish`."""
        return self.publish(encode_json(value), **options)

    async def publish_json_async(self, value: object, **options: Any) -> Published:
        """The asynchronous form of `publish_json`."""
        return await self.publish_async(encode_json(value), **options)

    def statistics(self) -> views.TopicStatistics:
        """Returns the counters of the topic. Each subscriber has its own too."""
        return fetch_record(library.peerq_topic_statistics, self._handle.get()).build(views.TopicStatistics)
