"""`Queue.work`, and what it shares with `work_async` and `python -m peerq work`.

A worker has up to `concurrency` slots. Each is a consumer loop that takes one message, runs its job and
settles it. The library drives the loops as one worker: it receives ahead, deletes in batches, and runs a job
alone that may crash the process. The caller's thread or task runs no job: it watches timeouts, cancellations
and the grace period.
"""

from __future__ import annotations

import abc
import contextlib
import inspect
import itertools
import logging
import math
import threading
import time
from collections.abc import Iterator
from queue import Empty, SimpleQueue

from .._call import Call, quick_wait_ms, signal_check_seconds
from .._consumer import Consumer
from .._errors import Closed, Error, InvalidArgument, MessageNotFound
from .._management import QueueManagement
from .._message import Batch, Message
from .._options import Duration, check_count, duration_seconds, duration_text
from .batch_job import BatchJob
from .job import FailOptions, Handler, Job, JobRunner, StopCause, check_handler, is_held_back, log_job, logger
from .stop_signals import stop_signals

# How long a job has to end after it was asked to stop.
_STOP_PATIENCE_SECONDS = 1
# The library never calls back, so the watcher asks it this often whether a running job was cancelled.
_REVIEW_SECONDS = 0.5
# A lookup serves only the log, so it must not hold up a slot or a shutdown for long.
_LOOKUP_SECONDS = 10
# With an `idle_timeout` of 0, a free slot would otherwise spin while another one runs a job.
EMPTY_PAUSE_SECONDS = 0.05
_PREFETCH_MAX = 1_000
# A slot with quick jobs offers the GIL between two of them this often. Otherwise Python would take it in the
# middle of a job, which then seems slow enough to close the window.
_YIELD_SECONDS = 0.001


class Settings:
    """The checked arguments of a worker. `timeout` and `grace` are in seconds."""

    def __init__(self, concurrency: int, timeout: Duration | None, grace: Duration,
                 idle_timeout: Duration | None = None, prefetch: int | None = None,
                 isolate_last_attempts: bool = True) -> None:
        check_count(concurrency, "concurrency")
        if prefetch is not None and (isinstance(prefetch, bool) or not isinstance(prefetch, int)):
            raise TypeError(f"prefetch must be an int or None, not {type(prefetch).__name__}")
        if prefetch is not None and not 0 <= prefetch <= _PREFETCH_MAX:
            raise InvalidArgument(f"prefetch must be 0 to {_PREFETCH_MAX}, but is {prefetch}")
        self.concurrency = concurrency
        self.prefetch = prefetch
        self.isolate_last_attempts = isolate_last_attempts
        self.timeout = math.inf if timeout is None else duration_seconds(timeout, "timeout")
        if self.timeout == 0:
            raise InvalidArgument("timeout must be more than 0; leave it out for no limit")
        self.grace = duration_seconds(grace, "grace")
        self.idle_timeout = None if idle_timeout is None else duration_seconds(idle_timeout, "idle_timeout")
        # The library's options for a handler that takes batches.
        self.batches: dict[str, object] = {}

    def with_batches(self, size: int, wait: Duration) -> Settings:
        check_count(size, "batch_size")
        self.batches = {"batch_size": size, "batch_wait": duration_text(wait, "batch_wait")}
        return self


def _final_place(queue: QueueManagement, message: Message) -> str | None:
    """Says where a message is that will not be retried. The answer to a nack does not, but a lookup does."""
    with contextlib.suppress(MessageNotFound):
        found = queue.get(message.id, timeout=_LOOKUP_SECONDS)
        reason = found.last_error or "no reason given"
        if found.status == "parked":
            return f"is parked until it is kicked: {reason}"
        if found.status == "ready" and found.group_id is not None:
            holds = queue.explain(message.id, timeout=_LOOKUP_SECONDS).holds
            if any(hold.kind == "group_parked" for hold in holds):
                return f"waits in the parked group {found.group_id!r} until that is resumed: {reason}"
        if found.status != "moving":
            return None
    # It has left the queue, possibly through a successful retry. A lookup in the dead-letter queue would need
    # a further right, and would miss a message that has been consumed there.
    options = queue.options()
    limit, target = options["max_receives"], options["dead_letter_queue"]
    was_last_attempt = limit.isdigit() and 0 < int(limit) <= message.receive_count
    if target != "none" and (was_last_attempt or message._settled_by == "reject"):
        return f"was moved to the dead-letter queue {target}"
    return None


def log_if_given_up(queue: QueueManagement, messages: list[Message]) -> None:
    for message in messages:
        try:
            if place := _final_place(queue, message):
                log_job(message, logging.ERROR, place)
        except Error as error:
            log_job(message, logging.WARNING,
                    f"may be parked or dead-lettered, but cannot be looked up: {error}")


class Worker(abc.ABC):
    """Keeps track of slots and jobs. Any thread and any signal handler may call the public methods."""

    def __init__(self, queue: QueueManagement, settings: Settings) -> None:
        self._queue = queue
        self._settings = settings
        self._consumer = Consumer(queue, settings.idle_timeout, is_worker=True, prefetch=settings.prefetch,
                                  isolate_last_attempts=settings.isolate_last_attempts, **settings.batches)
        self._job_type: type[Job] = BatchJob if settings.batches else Job
        self._job_numbers = itertools.count()
        # Guards changes of `_slots`.
        self._lock = threading.Lock()
        # The numbers of the slots that have started and not ended.
        self._slots: set[int] = set()
        # The slots that hold a message, and the jobs of those whose handler is running.
        self._busy: set[int] = set()
        self._running: dict[int, Job] = {}
        self._grace_end = math.inf
        # The first review of the newest job. The watcher keeps a timer until then, so few jobs must wake it.
        self._newest_review = math.inf
        self._next_job_must_wake = True
        self._has_returned_window = False
        # The first error that ended a slot.
        self._error: BaseException | None = None

    @abc.abstractmethod
    def _start_slot(self, slot: int) -> None:
        """Starts a thread or a task."""

    @abc.abstractmethod
    def _wake(self) -> None:
        """Makes the watcher call `_review`. It must not take a lock."""

    def stop(self) -> None:
        """Takes no further message, and begins the grace period."""
        self._grace_end = min(self._grace_end, time.monotonic() + self._settings.grace)
        self._consumer.stop()
        self._wake()

    def hurry(self) -> None:
        """Stops without a grace period."""
        self._grace_end = 0
        self.stop()

    def _listen_for_signals(self) -> contextlib.AbstractContextManager[None]:
        actions = itertools.chain([self.stop], itertools.repeat(self.hurry))
        return stop_signals(lambda: next(actions)())

    def _is_stopping(self) -> bool:
        return self._consumer._shutdown.has_begun

    def _add_slot(self) -> None:
        with self._lock:
            if len(self._slots) < self._settings.concurrency:
                slot = next(number for number in itertools.count() if number not in self._slots)
                self._start_slot(slot)
                self._slots.add(slot)

    def _try_to_end_slot(self, slot: int) -> bool:
        """For a slot whose loop has ended. It must go on while another slot's job may lead to more jobs."""
        if self._is_stopping():
            self.stop()  # Closing the service stops only the consumer.
        with self._lock:
            self._running.pop(slot, None)
            self._busy.discard(slot)
            if self._busy and not self._is_stopping():
                return False
            self._slots.remove(slot)
        self._wake()
        return True

    def _stop_with(self, error: BaseException) -> None:
        if self._error is None:
            self._error = error
        self.stop()

    def _occupy(self, slot: int) -> None:
        self._busy.add(slot)
        if self._lock.locked() or len(self._slots) < self._settings.concurrency:  # A slot may be ending.
            try:
                self._add_slot()
            except RuntimeError as error:
                logger().warning("queue %s: the worker has fewer slots than requested: %s", self._queue.name,
                                 error)

    def _begin_job(self, slot: int, message: Message) -> Job:
        job = self._job_type(message, next(self._job_numbers), self._settings.timeout)
        self._running[slot] = job
        self._newest_review = min(job.deadline, time.monotonic() + _REVIEW_SECONDS)
        if self._next_job_must_wake:
            self._wake()
        return job

    def _end_job(self, slot: int) -> None:
        job = self._running.pop(slot)
        if isinstance(job.exception, (SystemExit, KeyboardInterrupt)):
            self._stop_with(job.exception)
        elif job.fatal_error is not None:
            self._stop_with(job.fatal_error)
        else:
            job.free_variables()

    def _settle_job(self, job: Job, failure: FailOptions | None) -> None:
        """It blocks."""
        try:
            if job.is_for_library(failure):
                job.leave_to_library(failure)
            elif failure is None:
                job.message._end_block(None, may_ack_later=True)
            else:
                with self._failing(job.leased(), failure) as call:
                    call.wait()
        except Error as error:
            self._log_unsettled(job, error)
        if returned := self._may_be_given_up(job, failure):
            log_if_given_up(self._queue, returned)

    @contextlib.contextmanager
    def _failing(self, leased: Message | Batch, failure: FailOptions) -> Iterator[Call[None]]:
        options: FailOptions = {**failure, "quiet": True}  # The job logs it, with the traceback.
        unsettled = [message for message in leased._messages() if not message._settled]
        call = leased._settle_only(unsettled, "fail", options)
        with self._consumer._shutdown.limiting(call):
            yield call

    @contextlib.contextmanager
    def _flushing(self) -> Iterator[None]:
        """For `Consumer._flush`. A service that is closing waits for the deletes by itself."""
        try:
            yield
        except Error as error:
            if not isinstance(error, Closed):
                logger().warning("queue %s: the last jobs may run again when their leases end: %s",
                                 self._queue.name, error)

    @staticmethod
    def _log_unsettled(job: Job, error: Error) -> None:
        if isinstance(error, MessageNotFound):
            job.log(logging.INFO, "is no longer in the queue, and will not be retried")
        else:
            job.log(logging.WARNING, f"was not settled, and may run again when its lease ends: {error}")

    @staticmethod
    def _may_be_given_up(job: Job, failure: FailOptions | None) -> list[Message]:
        is_free = failure and (failure.get("cause") in ("stopped", "unstarted") or is_held_back(failure))
        actions = ("nack", "reject") if is_free else ("nack", "reject", "fail")
        return [message for message in job.messages if message._settled_by in actions]

    def _ask_to_stop(self, job: Job, cause: StopCause) -> None:
        job.ask_to_stop(cause)

    def _handle_unresponsive(self, job: Job) -> None:
        limit = "its timeout" if job.stop_cause is StopCause.TIMEOUT else "the grace period"
        job.log(logging.WARNING, f"is still running after {limit}; it keeps its lease and its slot")
        if job.stop_cause is StopCause.SHUTDOWN:
            job.log_stack("has not stopped")

    def _review_job(self, job: Job, now: float) -> float:
        """Returns when the job next needs attention."""
        if not job.is_cancelled and job.has_cancelled_message():
            self._ask_to_stop(job, StopCause.CANCELLATION)
        if job.stop_cause is None:
            if now >= job.deadline:
                self._ask_to_stop(job, StopCause.TIMEOUT)
            elif now >= self._grace_end:
                self._ask_to_stop(job, StopCause.SHUTDOWN)
            else:
                return min(job.deadline, now + _REVIEW_SECONDS)
        patience_end = job.asked_at + _STOP_PATIENCE_SECONDS
        if now >= patience_end and not job.is_unresponsive:
            job.is_unresponsive = True
            self._handle_unresponsive(job)
        return patience_end

    def _review(self) -> float | None:
        """Acts on the deadlines that have passed, and returns the seconds until the next review."""
        self._next_job_must_wake = True
        if self._is_stopping() and not self._has_returned_window:  # It must not wait for the running jobs.
            self._has_returned_window = True
            with self._flushing():
                self._consumer._flush(0)
        now = time.monotonic()
        newest = self._newest_review
        if now < newest < math.inf and not self._is_stopping():
            self._next_job_must_wake = False
        times = [self._review_job(job, now) for job in self._running.copy().values()]
        waits = [each - now for each in (*times, newest, self._grace_end) if now < each < math.inf]
        if (signal_check := signal_check_seconds()) is not None:
            waits.append(signal_check)
        return min(*waits, threading.TIMEOUT_MAX) if waits else None

    def _has_ended(self) -> bool:
        """After the grace period, the worker no longer waits for unresponsive jobs."""
        with self._lock:
            if time.monotonic() < self._grace_end:
                return not self._slots
            return len(self._slots) == sum(job.is_unresponsive for job in self._running.copy().values())


class ThreadWorker(Worker):
    """A worker whose slots are threads."""

    def __init__(self, queue: QueueManagement, settings: Settings) -> None:
        super().__init__(queue, settings)
        self._wakeups: SimpleQueue[None] = SimpleQueue()
        # Ends the pause of free slots, so that `work` returns as soon as the last job is done.
        self._slot_ended = threading.Condition()
        self._yield_at = 0.0

    @abc.abstractmethod
    def _run_job(self, slot: int, job: Job) -> FailOptions | None:
        """Returns when the job has ended."""

    def run(self) -> None:
        try:
            self._add_slot()
            self._watch()
        except BaseException:  # It comes from one of the program's signal handlers.
            self.hurry()
            self._watch()
            raise
        if self._error is not None:
            raise self._error

    def _watch(self) -> None:
        while True:
            seconds = self._review()
            if self._has_ended():
                break
            with contextlib.suppress(Empty):
                self._wakeups.get(timeout=seconds)
        with self._flushing():
            self._consumer._flush(quick_wait_ms()).wait()

    def _wake(self) -> None:
        self._wakeups.put(None)

    def _start_slot(self, slot: int) -> None:
        threading.Thread(target=self._serve, args=[slot], name=f"peerq worker {slot}", daemon=True).start()

    def _serve(self, slot: int) -> None:
        is_greenlet = quick_wait_ms() == 0
        while True:
            try:
                for message in self._consumer:
                    self._occupy(slot)
                    self._process(slot, message)
                    self._busy.remove(slot)
                    del message  # If it was left to a transaction, this would keep its lease alive.
                    # While the window has messages, nothing else lets the others run.
                    if is_greenlet or (self._settings.concurrency > 1 and time.monotonic() > self._yield_at):
                        time.sleep(0)
                        self._yield_at = time.monotonic() + _YIELD_SECONDS
            except BaseException as error:
                self._stop_with(error)
            with self._slot_ended:
                if self._try_to_end_slot(slot):
                    self._slot_ended.notify_all()
                    return
                self._slot_ended.wait(EMPTY_PAUSE_SECONDS)

    def _process(self, slot: int, message: Message) -> None:
        job = self._begin_job(slot, message)
        failure = self._run_job(slot, job)
        self._end_job(slot)
        self._settle_job(job, failure)


class LocalWorker(ThreadWorker):
    """Runs the handler on the threads of its slots."""

    def __init__(self, queue: QueueManagement, handler: Handler, settings: Settings,
                 stop: threading.Event | None) -> None:
        check_handler(handler, bool(settings.batches))
        if stop is not None and (not hasattr(stop, "is_set") or inspect.iscoroutinefunction(stop.wait)):
            raise TypeError(f"stop must be a threading.Event, not {stop!r}")
        super().__init__(queue, settings)
        self._runner = JobRunner(handler)
        self._stop_event = stop

    def run(self) -> None:
        if self._stop_event is not None:
            if self._stop_event.is_set():
                return
            threading.Thread(target=self._stop_at, args=[self._stop_event], name="peerq stop",
                             daemon=True).start()
        with self._listen_for_signals():
            try:
                super().run()
            finally:
                self.stop()

    def _stop_at(self, event: threading.Event) -> None:
        # The wait cannot be cancelled. Its limit lets this thread end if the worker stops for another reason.
        while not self._is_stopping():
            if event.wait(5):
                self.stop()

    def _serve(self, slot: int) -> None:
        super()._serve(slot)
        if not self._slots:
            self._runner.close()

    def _run_job(self, slot: int, job: Job) -> FailOptions | None:
        self._runner.run(job)
        failure = job.conclude(self._is_stopping())
        if self._stop_event is not None and self._stop_event.is_set():  # The other thread may be slower.
            self.stop()
        return failure
