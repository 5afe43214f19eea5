"""`Queue.work_async`: a worker whose slots are tasks of the caller's event loop."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import inspect
from collections.abc import Awaitable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from .._errors import Error
from .._message import Leased, Message
from .._queue import Queue
from .._turns import turns_of
from .job import Handler, Job, check_handler
from .worker import EMPTY_PAUSE_SECONDS, Settings, Worker, log_if_given_up

# An event loop refers to its tasks only weakly, and the slot of an unresponsive job outlives its worker.
_slot_tasks: set[asyncio.Task[None]] = set()


class TaskWorker(Worker):
    def __init__(self, queue: Queue, handler: Handler, settings: Settings,
                 stop: asyncio.Event | None) -> None:
        check_handler(handler)
        if stop is not None and not isinstance(stop, asyncio.Event):
            raise TypeError(f"stop must be an asyncio.Event, not {stop!r}")
        super().__init__(queue, settings)
        self._handler = handler
        self._stop_event = stop or asyncio.Event()
        self._loop = asyncio.get_running_loop()
        self._woken = asyncio.Event()
        # Ends the pause of free slots, so that `run` returns as soon as the last job is done.
        self._slot_ended: asyncio.Future[None] = self._loop.create_future()
        # For a handler that is not `async def`, and might block the event loop.
        self._threads: ThreadPoolExecutor | None = None
        if not inspect.iscoroutinefunction(handler):
            self._threads = ThreadPoolExecutor(settings.concurrency, "peerq worker")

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
                if self._threads is not None:
                    self._threads.shutdown(wait=False)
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
                return
            timer = None if seconds is None else self._loop.call_later(seconds, self._woken.set)
            await self._woken.wait()
            if timer is not None:
                timer.cancel()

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
                    self._occupy(slot, message)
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

    async def _outlast(self, future: asyncio.Future[Any]) -> None:
        """Waits even if the slot is cancelled, because a message must not return while its job runs."""
        while not future.done():
            try:
                await asyncio.wait([future])
            except asyncio.CancelledError:
                self.hurry()

    async def _call_handler(self, job: Job) -> Awaitable[object] | None:
        if self._threads is None:
            return job.call(self._handler)
        context = contextvars.copy_context()
        called = self._loop.run_in_executor(self._threads, lambda: context.run(job.call, self._handler))
        await self._outlast(called)
        return called.result()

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
            if failure is None:
                await message.__aexit__(None, None, None)
            else:
                async with turns_of(Leased._leave):
                    with self._failing(message, failure) as call:
                        await call.wait_async()
        except Error as error:
            self._log_unsettled(job, error)
        if self._may_be_given_up(job, failure):
            await asyncio.to_thread(log_if_given_up, self._queue, job)
