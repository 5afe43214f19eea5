"""`Queue.work_async`: a worker whose slots are tasks of the caller's event loop."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import inspect
import threading
from collections.abc import Awaitable, Callable
from concurrent.futures import Future
from queue import SimpleQueue
from typing import Any

from .._errors import Error
from .._management import QueueManagement
from .._message import Message
from .._turns import turns_of
from .job import INTERRUPTED, Handler, Job, check_handler
from .worker import EMPTY_PAUSE_SECONDS, Settings, Worker, log_if_given_up

# An event loop refers to its tasks only weakly, and the slot of an unresponsive job outlives its worker.
_slot_tasks: set[asyncio.Task[None]] = set()


class _HandlerThread:
    """Runs functions in order. Unlike a thread of ThreadPoolExecutor, it does not hold up an exit."""

    def __init__(self) -> None:
        self._functions: SimpleQueue[Callable[[], None] | None] = SimpleQueue()
        threading.Thread(target=self._run, name="peerq worker", daemon=True).start()

    def submit(self, function: Callable[[], None]) -> None:
        self._functions.put(function)

    def close(self) -> None:
        self._functions.put(None)

    def _run(self) -> None:
        while function := self._functions.get():
            function()
            del function  # It refers to the message.


class TaskWorker(Worker):
    def __init__(self, queue: QueueManagement, handler: Handler, settings: Settings,
                 stop: asyncio.Event | None) -> None:
        check_handler(handler, bool(settings.batches))
        if stop is not None and not isinstance(stop, asyncio.Event):
            raise TypeError(f"stop must be an asyncio.Event, not {stop!r}")
        super().__init__(queue, settings)
        self._handler = handler
        self._stop_event = stop or asyncio.Event()
        self._loop = asyncio.get_running_loop()
        self._woken = asyncio.Event()
        # Ends the pause of free slots, so that `run` returns as soon as the last job is done.
        self._slot_ended: asyncio.Future[None] = self._loop.create_future()
        self._run_ended: asyncio.Future[None] = self._loop.create_future()
        # A handler that is not `async def` might block the event loop.
        self._needs_thread = not inspect.iscoroutinefunction(handler)
        self._idle_threads: list[_HandlerThread] = []
        # `turns_of` caches these weakly, so keep them alive. Otherwise every job would create them again.
        self._turns = [turns_of(self._consumer._shutdown), turns_of(Message._leave)]

    async def run(self) -> None:
        stopper = asyncio.create_task(self._stop_at_event())
        with self._listen_for_signals():
            try:
                self._add_slot()
                await self._watch()
            except asyncio.CancelledError:
                self.hurry()
                await self._watch()
                raise
            finally:
                stopper.cancel()
                self._run_ended.set_result(None)
                while self._idle_threads:
                    self._idle_threads.pop().close()
            if self._error is not None:
                raise self._error

    async def _stop_at_event(self) -> None:
        await self._stop_event.wait()
        self.stop()

    async def _watch(self) -> None:
        while True:
            self._woken.clear()
            seconds = self._review()
            if self._has_ended():
                break
            timer = None if seconds is None else self._loop.call_later(seconds, self._woken.set)
            await self._woken.wait()
            if timer is not None:
                timer.cancel()
        with self._flushing():
            await self._consumer._flush(0).wait_async()

    def _wake(self) -> None:
        with contextlib.suppress(RuntimeError):  # The loop has closed.
            self._loop.call_soon_threadsafe(self._woken.set)

    def _start_slot(self, slot: int) -> None:
        def forget(task: asyncio.Task[None]) -> None:
            _slot_tasks.remove(task)
            if task.cancelled():  # `asyncio.run` is ending.
                self.hurry()
                self._try_to_end_slot(slot)

        task = asyncio.create_task(self._serve(slot), name=f"peerq worker {slot}")
        _slot_tasks.add(task)
        task.add_done_callback(forget)

    async def _serve(self, slot: int) -> None:
        while True:
            try:
                async for message in self._consumer:
                    self._occupy(slot)
                    await self._process(slot, message)
                    self._busy.remove(slot)
                    del message  # If it was left to a transaction, this would keep its lease alive.
            except Exception as error:
                self._stop_with(error)
            if self._try_to_end_slot(slot):
                self._slot_ended.set_result(None)
                self._slot_ended = self._loop.create_future()
                return
            await asyncio.wait([self._slot_ended], timeout=EMPTY_PAUSE_SECONDS)

    async def _outlast(self, future: asyncio.Future[Any], may_abandon: bool = False) -> None:
        """Waits even if the slot is cancelled, because a message must not return while its job runs.

        With `may_abandon`, a cancelled slot waits only as long as `run` does, so that the event loop can end.
        """
        ends = {future}
        # One round of the event loop is enough for a quick job, and other tasks need it after every job.
        pause: Awaitable[object] = asyncio.sleep(0)
        while True:
            try:
                await pause
            except asyncio.CancelledError:
                self.hurry()
                if may_abandon:
                    ends.add(self._run_ended)
            if any(each.done() for each in ends):
                return
            pause = asyncio.wait(ends, return_when=asyncio.FIRST_COMPLETED)

    async def _call_handler(self, job: Job) -> Awaitable[object] | None:
        if not self._needs_thread:
            return job.call(self._handler)
        context = contextvars.copy_context()
        called: Future[Awaitable[object] | None] = Future()
        called.set_running_or_notify_cancel()
        thread = self._idle_threads.pop() if self._idle_threads else _HandlerThread()
        thread.submit(lambda: called.set_result(context.run(job.call, self._handler)))
        awaited = asyncio.wrap_future(called)
        try:
            await self._outlast(awaited, may_abandon=True)
            if called.done():
                return called.result()
            awaited.cancel()  # Otherwise the result would be passed to a closed event loop.
            loop = job.message._loop()
            thread.submit(lambda: self._settle_abandoned(job, loop, is_complete=called.result() is None))
            raise asyncio.CancelledError
        finally:
            if self._run_ended.done():
                thread.close()
            else:
                self._idle_threads.append(thread)

    def _settle_abandoned(self, job: Job, loop: object, is_complete: bool) -> None:
        """Runs on the thread of a handler that has outlasted the event loop. `loop` is the job's consumer."""
        failure = job.conclude(is_stopping=True)
        job.free_variables()
        if failure is None and not is_complete:
            failure = job.report(INTERRUPTED)
        self._settle_job(job, failure)

    async def _process(self, slot: int, message: Message) -> None:
        job = self._begin_job(slot, message)
        rest = await self._call_handler(job)
        if rest is not None:
            task = asyncio.create_task(job.finish(rest))
            await self._outlast(task)
            if task.cancelled():  # It may never have started.
                job.exception = asyncio.CancelledError()
        failure = job.conclude(self._is_stopping())
        self._end_job(slot)
        try:
            if job.is_for_library(failure):
                job.leave_to_library(failure)
            elif failure is None:
                await message._end_block_async(None, may_ack_later=True)
            else:
                async with turns_of(Message._leave):
                    with self._failing(job.leased(), failure) as call:
                        await call.wait_async()
        except Error as error:
            self._log_unsettled(job, error)
        if returned := self._may_be_given_up(job, failure):
            await asyncio.to_thread(log_if_given_up, self._queue, returned)
