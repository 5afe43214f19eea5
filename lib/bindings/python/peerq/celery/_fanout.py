"""Fan-out exchanges. A topic has a limited number of subscribers, so an exchange is a series of topics.

The topics of `news` are `news.fanout.1`, `news.fanout.2` and so on. A bound queue subscribes to one of them.
"""

from __future__ import annotations

import contextlib
import itertools
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from .._errors import Error, LimitExceeded, QueueNotFound
from .._service import Service
from ._queues import MISSING, name_prefix

if TYPE_CHECKING:
    from .._topics import Topic


def _prefix_of(exchange: str) -> str:
    return f"{name_prefix(exchange)}.fanout."


class Fanout:
    """The fan-out exchanges of one service. Any thread may use it."""

    def __init__(self, service: Service) -> None:
        self._service = service
        self._opened: dict[str, Topic] = {}

    def declare(self, exchange: str, number: int = 1) -> Topic:
        """Opens that topic of the exchange, and creates it if it is missing."""
        name = f"{_prefix_of(exchange)}{number}"
        try:
            return self._service.open_topic(name)
        except QueueNotFound:
            return self._service.topic(name, placement="shared")

    def exists(self, exchange: str) -> bool:
        return bool(self._topics_of(exchange))

    def delete(self, exchange: str) -> None:
        for topic in self._topics_of(exchange):
            with contextlib.suppress(*MISSING):
                self._service.delete_topic(topic)

    def bind(self, exchange: str, queue: str, options: Mapping[str, Any]) -> None:
        """The queue gets `options`, in case it has just been deleted and the subscription creates it."""
        if self.subscribers(exchange).get(queue):
            return
        for number in itertools.count(1):
            topic = self.declare(exchange, number)
            try:
                topic.subscribe(queue, **options)
                break
            except LimitExceeded:
                # All limits share one error code. If even an empty topic refuses, no further one will accept.
                if not self._service.describe_topic(topic.name).subscriptions:
                    raise
        # Another process may have bound the same queue to another topic meanwhile.
        self._unsubscribe(queue, self.subscribers(exchange).get(queue, [])[1:])

    def unbind(self, exchange: str, queue: str) -> None:
        self._unsubscribe(queue, self.subscribers(exchange).get(queue, []))

    def subscribers(self, exchange: str) -> dict[str, list[str]]:
        """Maps each bound queue to its topics."""
        found: dict[str, list[str]] = {}
        for topic in self._topics_of(exchange):
            with contextlib.suppress(*MISSING):
                for subscription in self._service.describe_topic(topic).subscriptions:
                    found.setdefault(subscription.queue, []).append(topic)
        return found

    def publish(self, exchange: str, body: str, options: Mapping[str, Any]) -> int:
        """Returns the number of copies. Those of one topic are stored atomically."""
        copies = 0
        # A listing hides the topics on which the user has no right. A publish reports that.
        for topic in self._topics_of(exchange) or [f"{_prefix_of(exchange)}1"]:
            try:
                copies += self._publish(topic, body, options)
            except Error as error:
                error.may_have_happened |= copies > 0
                raise
        return copies

    def _publish(self, name: str, body: str, options: Mapping[str, Any]) -> int:
        if (topic := self._opened.get(name)) is not None:
            with contextlib.suppress(*MISSING):  # It may have been created again.
                return topic.publish(body, **options).queues
        try:
            topic = self._opened[name] = self._service.open_topic(name)
            return topic.publish(body, **options).queues
        except MISSING:
            return 0

    def _unsubscribe(self, queue: str, topics: list[str]) -> None:
        for topic in topics:
            with contextlib.suppress(*MISSING):
                self._service.open_topic(topic).unsubscribe(queue)

    def _topics_of(self, exchange: str) -> list[str]:
        prefix = _prefix_of(exchange)
        return [name for name in self._service.list_topics(prefix) if name[len(prefix):].isdecimal()]
