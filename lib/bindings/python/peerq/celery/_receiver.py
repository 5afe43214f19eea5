"""Receives and settles the messages of one kombu channel, without waiting for the calls."""

from __future__ import annotations

import collections
import time
from collections.abc import Callable, Iterable
from typing import Any, NamedTuple

from .._call import Call
from .._errors import Error, NodeFailed, PermissionDenied, is_temporary
from .._message import UNSTARTED, Batch, Message
from .._warnings import warn
from ._background import BackgroundCall
from ._control import is_automatic_command
from ._keeper import Inbox, Keeper, Purpose
from ._loop import Loop
from ._patience import OUTAGE_SECONDS_MAX
from ._queues import MISSING, RENEWAL_SECONDS, Declaration, Queues
from ._requeues import Requeues
from ._suspects import Suspect, isolation_seconds

_BATCH_MAX = 100
_QUEUES_PER_RECEIVE = 64
_REMEMBERED_ACKS = 1_000
_RETRY_PAUSE_SECONDS = 1
# Each call has a descriptor.
_RUNNING_SETTLEMENTS_MAX = 128
_SETTLEMENT_PATIENCE_SECONDS = 10
_SETTLEMENT_POLL_SECONDS = 0.02
_NOT_SETTLED = "a message was not settled, so its task may run again: %s"


class Settlements:
    """The acks, releases and rejects that are running. Any thread may use it. Failures are logged."""

    def __init__(self) -> None:
        self._calls: collections.deque[Call[None]] = collections.deque()
        # A wait has ended without an answer. In an outage, further ones would only stop the hub.
        self._is_stalled = False

    def start(self, messages: list[Message], action: str, reason: str | None = None,
              **options: object) -> None:
        is_crowded = len(self._calls) >= _RUNNING_SETTLEMENTS_MAX
        if is_crowded and not self._is_stalled:
            self._is_stalled = True  # Any answer resets it.
            self.finish(_RETRY_PAUSE_SECONDS)
        else:
            self.finish(0)
        try:
            # The library repeats the call, so a task that ends during an outage is still acknowledged.
            call = Batch(messages)._settle(action, reason=reason, timeout=OUTAGE_SECONDS_MAX, **options)
            self._calls.append(call)
        except Error as error:
            warn(_NOT_SETTLED, error)

    def release(self, messages: Iterable[Message], *, unseen: bool = False) -> None:
        action, options = ("fail", UNSTARTED) if unseen else ("release", {})
        by_queue = collections.defaultdict(list)
        for message in messages:
            by_queue[message.queue_name].append(message)
        for group in by_queue.values():
            for first in range(0, len(group), _BATCH_MAX):
                self.start(group[first:first + _BATCH_MAX], action, None, **options)

    def finish(self, seconds: float = _SETTLEMENT_PATIENCE_SECONDS) -> bool:
        """Returns whether all calls have ended within that time."""
        deadline = time.monotonic() + seconds
        while True:
            try:
                call = self._calls.popleft()
            except IndexError:
                return True
            if not call.ends_within(max(deadline - time.monotonic(), 0)):
                self._calls.appendleft(call)
                return False
            self._is_stalled = False
            try:
                call.wait()
            except Error as error:
                if error.code not in (kind.code for kind in MISSING):  # Otherwise the message is gone too.
                    warn(_NOT_SETTLED, error)


class Subscription(NamedTuple):
    queue: str
    declaration: Declaration
    no_ack: bool
    deliver: Callable[[Message], None]
    inbox: Inbox | None
    max_receives: int | None

    @property
    def messages_expire(self) -> bool:
        return "time_to_live" in self.declaration.options


class _Group(NamedTuple):
    """The queues of one receive."""

    queues: tuple[str, ...]
    no_ack: bool
    inbox: Inbox | None = None
    """An inbox is alone in its group, so that its loss or refusal does not hold up other queues."""


class Receiver:
    """Keeps a receive waiting while the prefetch count allows.

    Other threads may only call `settle` and `requeue`.
    """

    def __init__(self, queues: Queues, keeper: Keeper, loop: Loop, visibility_timeout: float | None) -> None:
        self.prefetch_count = 0
        self.settlements = Settlements()
        # The messages that the program has not settled yet, by their ids, which are the delivery tags.
        self.held: dict[str, Message] = {}
        # The messages that wait for their delivery to the program.
        self.arrived: collections.deque[Message] = collections.deque()
        self._acked: collections.deque[str] = collections.deque(maxlen=_REMEMBERED_ACKS)
        self._requeues = Requeues(self.settlements.release)
        self._suspect: Suspect | None = None
        # Suspects return together, so most of a batch would be released again.
        self._expects_suspect = False
        self._queues = queues
        self._keeper = keeper
        self._loop = loop
        self._visibility_timeout = visibility_timeout
        self._by_tag: dict[str, Subscription] = {}
        self._by_queue: dict[str, Subscription] = {}
        self._groups: list[_Group] = []
        self._receives: dict[_Group, Call[Any]] = {}
        self._openings: dict[_Group, BackgroundCall] = {}

    def subscribe(self, tag: str, subscription: Subscription) -> None:
        self._by_tag[tag] = subscription
        self._regroup()

    def cancel(self, tag: str) -> None:
        if self._by_tag.pop(tag, None) is not None:
            self._regroup()

    def cancel_queue(self, name: str) -> None:
        self._by_tag = {tag: each for tag, each in self._by_tag.items() if each.queue != name}
        self._regroup()

    def start_receives(self, timeout: float | None = None) -> None:
        """`timeout` is how long the program will wait for messages this time."""
        self._review_suspect()
        if self._loop.is_paused():
            return
        for group in self._groups:
            if self._suspect is not None and not group.no_ack:
                continue
            count = 1 if self._expects_suspect and not group.no_ack else _BATCH_MAX
            wait: float = RENEWAL_SECONDS
            if not group.no_ack and self.prefetch_count:
                count = min(count, self.prefetch_count - len(self.held) - len(self.arrived))
            if group.inbox is not None:
                if group.inbox.queue is None:
                    continue  # The keeper wakes the loop when it has restored the queue.
                if group.inbox.purpose is Purpose.REPLIES:
                    count = 1  # The caller counts its waits to know how many replies it has.
            elif group.no_ack and timeout is not None:
                # After a timeout, the rpc backend looks for its result through another connection.
                wait = min(wait, timeout)
                # Its `get` waits a full second for each result that was delivered to an earlier `get`.
                # A monitor does need batches, to read its events before they expire.
                if not any(self._by_queue[name].messages_expire for name in group.queues):
                    count = 1
            if count > 0 and group not in self._receives:
                try:
                    if self._is_opening(group):
                        continue
                    self._receives[group] = self._start_receive(group, count, wait)
                    self._loop.watch(self._receives[group])
                except Error as error:
                    self._survive(group, error)

    def finish_receives(self) -> None:
        for group, call in list(self._receives.items()):
            if call.ends_within(0) and self._receives.get(group) is call:
                self._loop.unwatch(self._receives.pop(group))
                try:
                    self._admit(group, list(call.wait()))
                except Error as error:
                    self._survive(group, error)

    def deliver_next(self) -> None:
        message = self.arrived.popleft()
        subscription = self._by_queue.get(message.queue_name)
        if subscription is None or not message.lease_left:  # Another worker may have it by now.
            self.settlements.release([message], unseen=True)
        else:
            subscription.deliver(message)

    def settle(self, tag: str, action: str, reason: str | None = None) -> None:
        if action == "ack" and tag in self.held:  # This comes first, so `absorb_repeat` always finds the tag.
            self._acked.append(tag)
        if (message := self.held.pop(tag, None)) is not None:
            self.settlements.start([message], action, reason)
            self._loop.wake()

    def requeue(self, tag: str) -> None:
        if (message := self.held.pop(tag, None)) is not None:
            subscription = self._by_queue.get(message.queue_name)
            if subscription is None or subscription.no_ack:  # The rpc backend polls by `get` and `requeue`.
                self.settlements.release([message])
            else:
                self._requeues.add(message)
            self._loop.wake()

    def absorb_repeat(self, message: Message) -> bool:
        """Returns True if the program has had this message, and its lease has ended, as in a long outage."""
        tag = message.id
        if tag in self.held:
            self.held[tag] = message
            return True
        if tag in self._acked:
            self.settlements.start([message], "ack")
            return True
        return False

    def release_held(self) -> None:
        held, self.held = self.held, {}
        self.settlements.release(held.values())
        self._requeues.release_all()
        self._loop.wake()

    def close(self) -> None:
        self._by_tag.clear()
        self._regroup()
        self.release_held()
        if not self.settlements.finish():
            warn(_NOT_SETTLED, "the channel was closed before the answer came")

    def _admit(self, group: _Group, messages: list[Message]) -> None:
        """Lets the messages wait for their delivery, up to the first suspect."""
        if group.no_ack:
            self.arrived.extend(messages)
            return
        assert self._suspect is None, "a suspect cancels the receives of tasks"
        self._expects_suspect = False
        for index, message in enumerate(messages):
            subscription = self._by_queue.get(message.queue_name)  # Another greenlet may have cancelled it.
            seconds = isolation_seconds(message, subscription.max_receives) if subscription else 0
            if seconds and message.id not in self.held and message.id not in self._acked:
                self._suspect = Suspect(message, seconds)
                self._expects_suspect = True
                self._cancel_receives([each for each in self._receives if not each.no_ack])
                self.settlements.release(messages[index + 1:], unseen=True)
                return
            self.arrived.append(message)

    def _review_suspect(self) -> None:
        suspect = self._suspect
        if suspect is None or self.arrived:
            return
        now = time.monotonic()
        if suspect.isolated_until is None:
            if self.settlements.finish(0):  # A crash would undo the releases and acks that are in flight.
                suspect.isolated_until = now + suspect.seconds
                self.arrived.append(suspect.message)
                self._loop.wake()
            else:
                self._loop.wake_at(now + _SETTLEMENT_POLL_SECONDS)
        elif suspect.message.id in self.held and now < suspect.isolated_until:
            self._loop.wake_at(suspect.isolated_until)
        else:
            self._suspect = None

    def _cancel_receives(self, groups: Iterable[_Group]) -> None:
        for group in groups:
            call = self._receives.pop(group)
            self._loop.unwatch(call)
            call.cancel()

    def _regroup(self) -> None:
        self._by_queue = {each.queue: each for each in self._by_tag.values()}
        subscriptions = self._by_queue.values()
        self._groups = [_Group((each.queue,), each.no_ack, each.inbox)
                        for each in subscriptions if each.inbox]
        for no_ack in (False, True):
            names = tuple(each.queue for each in subscriptions if each.no_ack == no_ack and not each.inbox)
            for first in range(0, len(names), _QUEUES_PER_RECEIVE):
                self._groups.append(_Group(names[first:first + _QUEUES_PER_RECEIVE], no_ack))
        self._cancel_receives(self._receives.keys() - self._groups)
        self._openings = {group: call for group, call in self._openings.items() if group in self._groups}
        suspect = self._suspect
        if suspect and suspect.isolated_until is None and suspect.message.queue_name not in self._by_queue:
            self.settlements.release([suspect.message], unseen=True)
            self._suspect = None
        arrived = self.arrived
        self.arrived = collections.deque(each for each in arrived if each.queue_name in self._by_queue)
        unwanted = [each for each in arrived if each.queue_name not in self._by_queue]
        self.settlements.release(unwanted, unseen=True)
        self._loop.wake()

    def _is_opening(self, group: _Group) -> bool:
        """A thread creates or renews the queues for the hub, and then wakes it."""
        if group.inbox is not None or not self._loop.has_hub():
            return False
        if opening := self._openings.get(group):
            if not opening.ends_within(0):
                return True
            self._openings.pop(group).raise_error()
            return False
        declared = [(name, self._by_queue[name].declaration) for name in group.queues]
        if all(self._queues.is_open(*each) for each in declared):
            return False
        self._openings[group] = BackgroundCall(lambda: [self._queues.open(*each) for each in declared],
                                               self._loop.wake)
        return True

    def _start_receive(self, group: _Group, count: int, wait: float) -> Call[Any]:
        if group.inbox is not None:
            assert group.inbox.queue is not None, "only the connection's thread reports a loss"
            queues = [group.inbox.queue]
        else:
            queues = [self._queues.open(name, self._by_queue[name].declaration) for name in group.queues]
        lease = self._visibility_timeout
        if len(queues) == 1:
            return queues[0]._receive_batch(count, wait=wait, visibility_timeout=lease, keep_alive=True)
        return self._queues.service._receive_batch_from(queues, count, wait=wait, visibility_timeout=lease,
                                                        keep_alive=True)

    def _survive(self, group: _Group, error: Error) -> None:
        """If Celery saw an outage, it would close the channel and so release the tasks that are running."""
        if group.inbox is not None:
            is_optional = group.inbox.purpose is Purpose.COMMANDS or is_automatic_command()
            if isinstance(error, MISSING) or (is_optional and isinstance(error, PermissionDenied)):
                self._keeper.report_loss(group.inbox, error)
                return
        if isinstance(error, MISSING):
            for name in group.queues:
                self._queues.forget(name)
        elif not is_temporary(error) and not isinstance(error, NodeFailed):
            raise error
        warn("a receive from %s failed and will be repeated: %s", ", ".join(group.queues), error)
        self._loop.pause(_RETRY_PAUSE_SECONDS)
