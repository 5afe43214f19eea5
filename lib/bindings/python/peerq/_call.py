"""Waits for the C library in ways that Ctrl-C and asyncio can interrupt.

Python runs a signal handler only when a C function has returned, so the main thread waits only briefly
inside one, and then polls a descriptor.
"""

from __future__ import annotations

import contextlib
import functools
import os
import select
import sys
import threading
from collections.abc import Callable, Coroutine, Iterator
from types import BuiltinFunctionType

from ._errors import Error
from ._native import Handle, create, error_from, invoke, library
from ._turns import turns_of
from ._typing import Any, Generic, P, T

_QUICK_WAIT_MS = 20
_SIGNAL_CHECK_SECONDS = 1.0


def quick_wait_ms() -> int:
    """How long a call may wait inside C. gevent and eventlet patch `poll`, and must not be blocked at all."""
    return _QUICK_WAIT_MS if type(getattr(select, "poll", None)) is BuiltinFunctionType else 0


def signal_check_seconds() -> float | None:
    """How long the calling thread may sleep at a time. There is a limit only for the main thread.

    A signal does not wake that thread if it comes just before the system call, or goes to another thread.
    Python then runs its handler only when the wait has ended.
    """
    return _SIGNAL_CHECK_SECONDS if threading.get_ident() == threading.main_thread().ident else None


def has_gevent_threads() -> bool:
    monkey = sys.modules.get("gevent.monkey")
    return monkey is not None and monkey.is_module_patched("threading")


def start_daemon(name: str, target: Callable[[], object]) -> threading.Thread | None:
    """Returns None if no thread can start. Python 3.12 starts none once the interpreter is exiting."""
    thread = threading.Thread(target=target, name=name, daemon=True)
    try:
        thread.start()
    except RuntimeError:
        return None
    return thread


def _is_readable_within(descriptors: tuple[int, ...], seconds: float | None) -> bool:
    if not hasattr(select, "poll"):  # eventlet removes it, and makes `select` cooperative.
        return bool(select.select(descriptors, [], [], seconds)[0])
    poller = select.poll()
    for descriptor in descriptors:
        poller.register(descriptor, select.POLLIN)
    return bool(poller.poll(None if seconds is None else seconds * 1_000))


def wait_until_readable(*descriptors: int, seconds: float | None = None) -> bool:
    if seconds is not None:
        return _is_readable_within(descriptors, seconds)
    while not _is_readable_within(descriptors, signal_check_seconds()):
        pass
    return True


class Call(Generic[T]):
    """A call that runs in the background. `read` makes its value from the results, which may be null."""

    def __init__(self, read: Callable[[Handle], T], handle: Handle | None) -> None:
        self._read = read
        self._handle = handle
        self.on_failure: Callable[[BaseException], None] | None = None

    @staticmethod
    def start(read: Callable[[Handle], T], function: Callable[..., int], *arguments: object) -> Call[T]:
        return Call(read, create(function, library.peerq_call_free, *arguments))

    @staticmethod
    def finished(value: T) -> Call[T]:
        """A call that had nothing to do, such as an empty batch."""
        return Call(lambda _: value, None)

    def cancel(self) -> None:
        """Ends the wait. Any thread may call it."""
        library.peerq_call_cancel(self._handle)

    def stop(self) -> None:
        """Ends the wait after the short time that the library allows during a shutdown."""
        library.peerq_call_stop(self._handle)

    def ends_within(self, seconds: float) -> bool:
        descriptor = library.peerq_call_fd(self._handle)
        return descriptor < 0 or wait_until_readable(descriptor, seconds=seconds)

    def wait(self) -> T:
        try:
            if (descriptor := library.peerq_call_fd(self._handle)) >= 0:
                wait_until_readable(descriptor)
            return self._finish()
        except BaseException as exception:
            self._fail(exception)
            raise

    async def wait_async(self) -> T:
        import asyncio  # It is slow to import, and most programs do not need it.

        try:
            if (descriptor := library.peerq_call_fd(self._handle)) >= 0:
                loop = asyncio.get_running_loop()
                ended = asyncio.Event()
                loop.add_reader(descriptor, ended.set)
                try:
                    await ended.wait()
                finally:
                    loop.remove_reader(descriptor)
            return self._finish()
        except BaseException as exception:
            self._fail(exception)
            raise

    def _fail(self, exception: BaseException) -> None:
        self.cancel()  # A traceback can keep this object alive, and with it a waiting receive.
        if self.on_failure is not None:
            self.on_failure(exception)

    def _finish(self) -> T:
        results = Handle(library.peerq_results_free)
        try:
            if self._handle is not None:
                invoke(library.peerq_call_finish, self._handle, results.output())
        except Error:
            if not results:  # Otherwise only some items failed, and `read` reports them.
                raise
        return self._read(results)


def item_error(results: Handle, index: int) -> Error | None:
    pointer = library.peerq_results_error(results, index)
    return error_from(pointer) if pointer else None


class Shutdown:
    """Whether a consumer was stopped. Its messages then wait only briefly for their settlements."""

    def __init__(self) -> None:
        self.has_begun = False
        # Each running call, and the method that ends it.
        self._calls: dict[Call[Any], Callable[[], None]] = {}

    def begin(self) -> None:
        self.has_begun = True
        for end in self._calls.copy().values():
            end()

    @contextlib.contextmanager
    def limiting(self, call: Call[T], at_once: bool = False) -> Iterator[Call[T]]:
        end = self._calls[call] = call.cancel if at_once else call.stop
        try:
            if self.has_begun:  # `begin` did not see this call
                end()
            yield call
        finally:
            self._calls.pop(call, None)


def _name_like(wrapper: Callable[..., object], start: Callable[..., object], suffix: str) -> None:
    """Makes `help`, and the TypeError for a wrong argument, describe the public method."""
    start.__qualname__ = start.__qualname__.replace("._", ".")
    if (result := start.__annotations__["return"]).startswith("Call["):
        start.__annotations__["return"] = result[len("Call["):-1]
    functools.update_wrapper(wrapper, start)
    wrapper.__name__ = start.__name__.lstrip("_") + suffix
    wrapper.__qualname__ = start.__qualname__ + suffix


def blocking(start: Callable[P, Call[T]]) -> Callable[P, T]:
    """Makes the method `name` from `_name`, which starts the call and has the signature and the docstring."""
    def method(*arguments: P.args, **keywords: P.kwargs) -> T:
        return start(*arguments, **keywords).wait()

    _name_like(method, start, "")
    return method


def awaitable(start: Callable[P, Call[T]]) -> Callable[P, Coroutine[Any, Any, T]]:
    """Makes the method `name_async` from `_name`."""
    async def method(*arguments: P.args, **keywords: P.kwargs) -> T:
        # A Queue or Topic has a service and a name, and a Service is its own.
        service = getattr(arguments[0], "_service", None)
        # A commit that waits for room must not take the turn of the next stage's commit, which makes room.
        target = getattr(arguments[0], "name", None) or getattr(arguments[0], "_queue_names", None)
        turns = turns_of(service, start, target)
        await turns.acquire_for_call(keywords, service)
        try:
            return await turns.await_answer(start(*arguments, **keywords).wait_async())
        finally:
            turns.release()

    _name_like(method, start, "_async")
    return method


def _native_thread_starter() -> Callable[..., object] | None:
    """Returns None unless the caller is a greenlet that can wait. The hub, as in a signal handler, cannot."""
    patcher = sys.modules.get("eventlet.patcher")
    start_thread: Callable[..., object]
    if has_gevent_threads():
        start_thread = sys.modules["gevent.monkey"].get_original("_thread", "start_new_thread")
        hub = sys.modules["gevent"].get_hub()
    elif patcher is not None and patcher.is_monkey_patched("thread"):
        start_thread = patcher.original("_thread").start_new_thread
        hub = sys.modules["eventlet.hubs"].get_hub().greenlet
    else:
        return None
    return None if sys.modules["greenlet"].getcurrent() is hub else start_thread


def _run_outside_hub(start_thread: Callable[..., object], function: Callable[[], None]) -> None:
    """Lets the other greenlets run. eventlet's own pool would delay the exit until the call has ended."""
    reader, writer = os.pipe()
    # Unlike the patched functions of `os`, a file object never enters a hub.
    with open(reader, "rb", buffering=0):
        ended = open(writer, "wb", buffering=0)

        def run() -> None:
            with ended, contextlib.suppress(BrokenPipeError):  # The greenlet may have been killed.
                function()
                ended.write(b"\0")

        try:
            start_thread(run, ())
        except RuntimeError:  # Python 3.12 starts no thread for an atexit handler.
            run()
        wait_until_readable(reader)


def interruptibly(function: Callable[..., T], *arguments: object) -> T:
    """Calls a function that has only a blocking form. After an interrupt it continues in the background.

    It may run in a native thread, so it must not log, or use a lock or an event loop of greenlets.
    """
    if sys.is_finalizing():
        return function(*arguments)
    values: list[T] = []
    errors: list[BaseException] = []

    def run() -> None:
        try:
            values.append(function(*arguments))
        except BaseException as error:
            errors.append(error)

    main_thread = threading.main_thread()
    if (start_thread := _native_thread_starter()) is not None:
        _run_outside_hub(start_thread, run)
    elif threading.current_thread() is main_thread and (thread := start_daemon("peerq call", run)):
        while thread.is_alive():
            thread.join(_SIGNAL_CHECK_SECONDS)
    else:
        return function(*arguments)
    if errors:
        raise errors.pop()
    return values.pop()
