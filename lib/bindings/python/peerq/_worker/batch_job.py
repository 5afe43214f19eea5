"""One run of a handler that takes a batch. The library decides what becomes of its messages (S128)."""

from __future__ import annotations

import logging
import time

from .._message import Batch, Message
from .._native import invoke, library
from .._options import make_options
from .._results import LoopHandle
from .._steps import PlannedSteps
from .job import INTERRUPTED, FailOptions, Job, is_held_back

# A handler may ask each of its messages whether to stop. Each check reads all of them, so it is rate-limited.
_SURVEY_SECONDS = 0.02


class BatchJob(Job):
    """Its `message` is the first of the batch."""

    def __init__(self, message: Message, number: int, timeout: float) -> None:
        super().__init__(message, number, timeout)
        self.messages = [message, *message._companions]
        message._companions = ()
        self._next_survey = time.monotonic() + _SURVEY_SECONDS

    def name(self) -> str:
        others = len(self.messages) - 1
        return f"the batch of job {self.message.id} and {others} more" if others else super().name()

    def leased(self) -> Message | Batch:
        return Batch(self.messages) if len(self.messages) > 1 else self.message

    def _argument(self) -> object:
        return list(self.messages)  # The handler may change its list.

    def take_block_exception(self, exception: BaseException) -> bool:
        return False

    def is_stop_requested(self) -> bool:
        now = time.monotonic()
        if now < self._next_survey and not (self.stop_cause or self.is_cancelled):
            return self._has_seen_request
        self._next_survey = now + _SURVEY_SECONDS
        return super().is_stop_requested()

    def _accept_result(self, is_stopping: bool) -> FailOptions | None:
        result = None if self._returned is None else self._returned.result
        if result is True or isinstance(result, PlannedSteps):
            return self._accept_steps([] if result is True else result._steps, is_stopping)
        kind = "None" if result is None else f"a value of type {type(result).__name__}"
        self.fatal_error = TypeError(
            f"the handler of a batch returned {kind}, which does not say how the batch ended; return True "
            "to delete its messages, False if it has failed, or peerq.done_and() with its sends")
        return INTERRUPTED

    def _runs_singly(self, failure: FailOptions) -> bool:
        """Whether the batch has failed in a way that no single job can be blamed for yet."""
        is_interrupted = failure.get("cause") == INTERRUPTED["cause"] or "exit_status" in failure
        return len(self.messages) > 1 and not is_interrupted and not is_held_back(failure)

    def report(self, failure: FailOptions) -> FailOptions | None:
        if not self._runs_singly(failure):
            return super().report(failure) if len(self.messages) == 1 else self._log_failure(failure)
        self.log(logging.WARNING, f"failed, so its jobs will run one at a time: {failure['reason']}",
                 self.exception)
        return failure

    def is_for_library(self, failure: FailOptions | None) -> bool:
        return failure is None or self._runs_singly(failure)

    def _hand_over(self, loop: LoopHandle, failure: FailOptions | None) -> None:
        if failure is None:
            return super()._hand_over(loop, None)
        invoke(library.peerq_consumer_fail_batch, loop, self.message._handle,
               make_options({"reason": failure["reason"]}))
