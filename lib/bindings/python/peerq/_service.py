"""Opening a directory, a cluster peer or a connection."""

from __future__ import annotations

import os
import time
import weakref
from collections.abc import Callable, Iterable, Mapping
from ctypes import c_uint32, c_void_p

from . import _lazy as views
from ._call import Call, awaitable, blocking, interruptibly
from ._errors import Closed, Error, Forked, InvalidArgument, not_hiding
from ._fork import close_when_worker_exits, is_pickled_by_multiprocessing
from ._log import LogReader
from ._member import ServiceState
from ._message import Message, return_unfinished, take_message, take_messages
from ._native import Handle, c_text, create, decode, invoke, library
from ._options import Duration, Option, Path, duration_seconds, duration_text, iterate_limited, make_options
from ._queue import Queue
from ._record import fetch_record, only_record
from ._topics import Topic
from ._transaction import Transaction
from ._typing import Any, SupportsIndex, T

_C_INT_MAX = 2 ** 31 - 1
_FILE_OPTIONS = ("credentials_file", "key_file", "second_key_file", "tls_authority", "tls_certificate",
                 "tls_key")
# Default options of `open` in this process. The children of `python -m peerq work` set them.
open_defaults: dict[str, Option] = {}

Queues = Iterable[Queue] | Mapping[Queue, int]

_log_readers: weakref.WeakKeyDictionary[Handle, LogReader] = weakref.WeakKeyDictionary()


def close_handle(service: Handle, seconds: float) -> None:
    invoke(library.peerq_close_within, service, min(round(seconds * 1_000), _C_INT_MAX))


def finish_log(service: Handle) -> None:
    """Logs the last lines of a closed service. It must not be passed to `interruptibly`."""
    if reader := _log_readers.pop(service, None):
        reader.finish()


def _weight(value: object, queue: Queue) -> int:
    """ctypes would silently truncate a large number."""
    if not isinstance(value, int):
        raise TypeError(f"the weight of queue {queue.name!r} must be an int, not {type(value).__name__}")
    if not 0 <= value <= _C_INT_MAX:
        raise InvalidArgument(f"the weight of queue {queue.name!r} must be 1 to 1,000, but is {value}")
    return value


def _read_backup(results: Handle) -> views.BackupSummary:
    return only_record(results).build(views.BackupSummary)


class Service(ServiceState):
    """The queues of a directory, a cluster or a server. Any thread may use it, and so may a child process.

    It closes at the end of a `with` block, when it and all that came from it are garbage-collected, or when
    the process exits.
    """

    def __init__(self, name: str, handle: Handle | None, reopen: Callable[[], Handle]) -> None:
        super().__init__(name, handle, reopen)
        # None for a cluster peer, which no other process can open.
        self._opener = reopen if isinstance(reopen, _Opener) else None
        self._call_timeout: object = self._opener.options.get("call_timeout") if self._opener else None

    def __repr__(self) -> str:
        return f"<peerq.Service {self._name!r}>"

    def __reduce_ex__(self, protocol: SupportsIndex) -> str | tuple[Any, ...]:
        # The handle refuses plain pickles: they are often stored, and the options may contain a password.
        if not is_pickled_by_multiprocessing():
            return super().__reduce_ex__(protocol)
        if self._closed.is_set():
            raise Closed("the service is closed")
        if self._opener is None:
            raise TypeError("a cluster peer cannot be passed to another process; use peerq.connect there")
        return _passed_service, (self._name, self._opener)

    @property
    def _service(self) -> Service:
        """For `awaitable`, which counts the running calls of each service."""
        return self

    @property
    def directory(self) -> str | None:
        """The absolute path of the data directory, or None for a connection."""
        return None if self._opener and self._opener.function == "peerq_connect" else self._name

    def queue(self, name: str, **options: Option) -> Queue:
        """Creates the queue, or changes only the given options of the existing one.

        The options are the flags of `peerq queue create`, such as type="fifo" or visibility_timeout="30s".
        An existing `interval` or `memory` queue is refused unless they name its durability.
        """
        return Queue._open(self, name, library.peerq_declare_queue, make_options(options))

    def open_queue(self, name: str) -> Queue:
        """Opens an existing queue, or raises QueueNotFound."""
        return Queue._open(self, name, library.peerq_open_queue)

    def list_queues(self, prefix: str | None = None) -> list[str]:
        """Returns the names of the queues, sorted."""
        return self._list_names(library.peerq_list_queues, prefix)

    def _list_names(self, function: Callable[..., int], prefix: str | None) -> list[str]:
        return list(fetch_record(function, self._handle.get(), make_options({"prefix": prefix})).fields)

    def delete_queue(self, name: str, *, force: bool = False) -> None:
        """Deletes the queue and its messages. Without `force`, a dead-letter queue in use raises InUse."""
        interruptibly(invoke, library.peerq_delete_queue, self._handle.get(), c_text(name, "the queue name"),
                      make_options({"force": force}))

    def topic(self, name: str, **options: Option) -> Topic:
        """Creates the topic, or opens the existing one. Options: type, partitions, placement, beside."""
        return Topic._open(self, name, library.peerq_declare_topic, make_options(options))

    def open_topic(self, name: str) -> Topic:
        """Opens an existing topic, or raises QueueNotFound."""
        return Topic._open(self, name, library.peerq_open_topic)

    def describe_topic(self, name: str) -> views.TopicDescription:
        """Returns the topic's options and subscriptions."""
        encoded = c_text(name, "the topic name")
        return views.read_topic(fetch_record(library.peerq_describe_topic, self._handle.get(), encoded))

    def list_topics(self, prefix: str | None = None) -> list[str]:
        """Returns the names of the topics, sorted."""
        return self._list_names(library.peerq_list_topics, prefix)

    def delete_topic(self, name: str) -> None:
        """Deletes the topic and its subscriptions. The queues and their messages stay."""
        interruptibly(invoke, library.peerq_delete_topic, self._handle.get(), c_text(name, "the topic name"))

    def transaction(self, *, wait_for_room: bool = False) -> Transaction:
        """With `wait_for_room`, its commit waits for room in full queues whose overflow is "block"."""
        handle = create(library.peerq_transaction_new, library.peerq_transaction_free, self._handle.get())
        return Transaction(handle, self.open_queue, wait_for_room)

    def _start_receive(self, read: Callable[[Handle], T], queues: Queues, **options: object) -> Call[T]:
        chosen = list(iterate_limited(queues, "queues"))
        for queue in chosen:
            if not isinstance(queue, Queue):
                raise TypeError(f"queues must contain what Service.queue returns, not {type(queue).__name__}")
            if queue._service is not self:
                raise InvalidArgument(f"queues contains {queue.name!r}, which belongs to another service")
        count = len(chosen)
        pointers = (c_void_p * count)(*(queue._handle.get().address for queue in chosen))
        weights = None
        if isinstance(queues, Mapping):
            weights = (c_uint32 * count)(*(_weight(queues[queue], queue) for queue in chosen))
        return Call.start(read, library.peerq_receive_from_start, pointers, weights, count,
                          make_options(options))

    def _receive_from(self, queues: Queues, *, wait: Duration | None = None,
                      visibility_timeout: Duration | None = None, keep_alive: bool = False,
                      timeout: Duration | None = None) -> Call[Message | None]:
        """Like `Queue.receive`, from any of up to 64 queues. `Message.queue_name` says which.

        The queues of a list get equal shares. A mapping gives each a weight from 1 to 1,000.
        """
        return self._start_receive(lambda results: take_message(results, self), queues, wait=wait,
                                   visibility_timeout=visibility_timeout, keep_alive=keep_alive,
                                   timeout=timeout)

    def _receive_batch_from(self, queues: Queues, max_messages: int, *, max_bytes: int | str | None = None,
                            wait: Duration | None = None, visibility_timeout: Duration | None = None,
                            keep_alive: bool = False, timeout: Duration | None = None) -> Call[list[Message]]:
        """Like `receive_from`, for up to 1,000 messages. It returns a list, because a Batch has one queue."""
        return self._start_receive(lambda results: list(take_messages(results, self, keep_alive)), queues,
                                   max_messages=max_messages, max_bytes=max_bytes, wait=wait,
                                   visibility_timeout=visibility_timeout, keep_alive=keep_alive,
                                   timeout=timeout)

    def _backup(self, directory: Path, *, bytes_per_second: int | str | None = None,
                check: bool = True) -> Call[views.BackupSummary]:
        """Writes a backup to an empty or missing directory on this machine, while the queues stay in use.

        With `check`, it reads the copy back. Ctrl-C or a cancellation removes the partial copy.
        """
        path = c_text(os.fsencode(_absolute(directory, "the directory")), "the directory")
        return Call.start(_read_backup, library.peerq_backup_start, self._handle.get(), path,
                          make_options({"bytes_per_second": bytes_per_second, "check": check}))

    receive_from = blocking(_receive_from)
    receive_from_async = awaitable(_receive_from)
    receive_batch_from = blocking(_receive_batch_from)
    receive_batch_from_async = awaitable(_receive_batch_from)
    backup = blocking(_backup)
    backup_async = awaitable(_backup)

    def readiness(self) -> views.Readiness:
        """Says whether this peer, the directory's host or the server can serve requests now.

        Like any other call, it raises an Error if it gets no answer.
        """
        return fetch_record(library.peerq_readiness, self._handle.get()).build(views.Readiness)

    def metrics(self, *, max_queues: int | None = None, max_users: int | None = None) -> views.Metrics:
        """Returns the figures for monitoring. By default, they list at most 200 queues and 200 users."""
        options = make_options({"max_queues": max_queues, "max_users": max_users})
        return views.read_metrics(fetch_record(library.peerq_metrics, self._handle.get(), options))

    def confirm_clock(self) -> None:
        """Confirms that a jump of the clock by more than a day was real time. Messages may then expire."""
        interruptibly(invoke, library.peerq_confirm_clock, self._handle.get())

    def close(self, *, timeout: Duration = 10) -> None:
        """Closes the service in this process. Consumer loops end, and later calls raise Closed.

        Sends that have begun are finished first, including asynchronous ones that wait for their turn. Those
        that still wait after three quarters of `timeout`, or when their queue has given no answer for 2 s,
        raise Closed. If a running call does not end in time, this raises Timeout, and the service is closed
        anyway.

        The unsettled messages of `Queue.consume` that the program still refers to are released, unless their
        `with` block is running. If an exception ends the service's `with` block, their attempts count. A
        message stays leased if the program has read its `receipt`, or if a handler of `Queue.work` is still
        running on it.
        """
        seconds = duration_seconds(timeout, "timeout")
        deadline = time.monotonic() + seconds
        self._closed.set()
        handle = self._handle.existing()
        if not handle:
            return
        reserved_for_library = seconds / 4
        try:
            return_unfinished(self._consumed, None)
            self._waiting_sends().finish(deadline - reserved_for_library)
        finally:
            left = max(deadline - time.monotonic(), reserved_for_library)
            try:
                interruptibly(close_handle, handle, left)
            except Error:  # After an interrupt, the close and the log's reader continue.
                finish_log(handle)
                raise
            finish_log(handle)

    def __enter__(self) -> Service:
        return self

    def __exit__(self, kind: object, exception: BaseException | None, traceback: object) -> None:
        with not_hiding(exception):
            return_unfinished(self._consumed, exception)
            self.close()

    async def __aenter__(self) -> Service:
        return self

    async def __aexit__(self, kind: object, exception: BaseException | None, traceback: object) -> None:
        import asyncio

        with not_hiding(exception):
            return_unfinished(self._consumed, exception)
            await asyncio.to_thread(self.close)


def _absolute(path: Path, what: str) -> str:
    """A child process opens the path again, possibly in another working directory."""
    if not isinstance(path, (str, bytes, os.PathLike)):
        raise TypeError(f"{what} must be a str or a path, not {type(path).__name__}")
    text = os.fsdecode(path)
    if not text:
        raise InvalidArgument(f"{what} is an empty path")
    if not os.path.lexists(text):  # A folder that is really named "~" may hold messages.
        first, slash, _ = text.partition("/")
        _, colon, port = first.rpartition(":")
        has_port = port.isascii() and port.isdigit() and 3 <= len(port) <= 5
        if colon and (has_port or (slash and not port)):
            return text  # The library must still be able to see that it is an address.
        text = os.path.expanduser(text)
    return text if os.path.isabs(text) else os.path.join(os.getcwd(), text)


def _without_links(path: bytes) -> bytes:
    """For a child process, which must find the same directory even if a link has changed by then."""
    try:
        resolved = os.path.realpath(path)
        # The text of a link in /proc need not name its target.
        return resolved if os.path.samefile(resolved, path) else path
    except OSError:
        return path


class _Opener:
    """Opens a service. It can be pickled, so `function` is the name of the C function."""

    def __init__(self, function: str, target: bytes, options: Mapping[str, object]) -> None:
        self.function = function
        self.target = target
        self.options = dict(options)
        self.is_temporary = False
        for name in _FILE_OPTIONS:
            if isinstance(path := options.get(name), (str, os.PathLike)):
                self.options[name] = os.fsencode(_absolute(path, name))

    def __call__(self) -> Handle:
        if self.is_temporary and not os.path.isdir(self.target):  # A child must not create it again.
            raise Closed("the temporary service was closed by the process that made it")
        options = make_options(self.options) or create(library.peerq_options_new, library.peerq_options_free)
        # With the option `log`, the library itself writes the lines.
        reader = LogReader(options) if self.options.get("log") is None else None
        try:
            handle = interruptibly(create, getattr(library, self.function), library.peerq_service_free,
                                   self.target, options)
        except Error:
            if reader is not None:
                reader.finish()
            raise
        if reader is not None:
            _log_readers[handle] = reader
            reader.forward()
        close_when_worker_exits(handle)
        return handle


def directory_opener(path: str, options: Mapping[str, object]) -> _Opener:
    return _Opener("peerq_open", c_text(os.fsencode(path), "the directory"), options)


# The services that multiprocessing has passed to this process. A pool passes the same one with every task.
_passed_services: dict[str, Service] = {}


def _passed_service(name: str, opener: _Opener) -> Service:
    """It opens at its first use, because an error during unpickling would end a pool's worker."""
    key = repr(vars(opener))
    if key not in _passed_services or _passed_services[key]._closed.is_set():
        _passed_services[key] = Service(name, None, opener)
    return _passed_services[key]


def open(directory: Path, **options: Option) -> Service:
    """Opens or creates a data directory. Any number of processes may have it open at once.

    Options: call_timeout, max_disk_bytes, memory_budget, max_waiting_bytes, allow_memory_queues, log, and
    yield_host, with which a script hands the directory over to any process that opens it without that option.
    """
    path = _absolute(directory, "the directory")
    opener = directory_opener(path, open_defaults | options)
    service = Service(path, opener(), opener)
    opener.target = _without_links(opener.target)
    return service


def open_peer(directory: Path, *, address: str, peers: Iterable[str], **options: Option) -> Service:
    """Opens a directory as a peer of a cluster, and waits until the cluster has formed or added it.

    Options: credentials_file, auto_join, listen, zone, election_timeout, forming_timeout, key_file,
    plain_tcp, insecure, tls_certificate, tls_key, tls_authority, second_key_file, shared, and those of `open`
    except allow_memory_queues and yield_host.
    """
    def refuse() -> Handle:
        raise Forked(f"the peer {address} runs in the parent process; use peerq.connect in a forked child")

    path = _absolute(directory, "the directory")
    members = peers if isinstance(peers, str) else list(iterate_limited(peers, "peers"))
    opener = _Opener("peerq_open_peer", c_text(os.fsencode(path), "the directory"),
                     {**options, "address": address, "peers": members})
    service = Service(path, opener(), refuse)
    service._call_timeout = options.get("call_timeout")
    return service


def connect(addresses: str | Iterable[str], **options: Option) -> Service:
    """Connects to the first server that answers, such as "tls://a.example:7400", and reconnects as needed.

    Options: user, password, key_file, insecure, connect_timeout, call_timeout, log, tls_certificate, tls_key,
    tls_authority, keep_alive, which is the longest interval between pings, and credentials_file, which logs
    in as a cluster's owner.
    """
    if options.get("keep_alive") is not None:  # A receive has a flag of the same name.
        options["keep_alive"] = duration_text(options["keep_alive"], "keep_alive")
    each = [addresses] if isinstance(addresses, str) else iterate_limited(addresses, "addresses")
    joined = ",".join(decode(c_text(address, "the address")) for address in each)
    has_authority = options.get("tls_authority") or options.get("credentials_file")
    if "tls://" in joined.lower() and not has_authority and not os.path.isdir("/usr/lib/ssl"):
        import ssl

        # The wheel's OpenSSL is Debian's, and would look for the system's authorities only there.
        options["tls_authority"] = ssl.get_default_verify_paths().cafile
    opener = _Opener("peerq_connect", c_text(joined, "the address"), options)
    return Service(joined, opener(), opener)


def _write_credentials(function: Callable[..., int], path: Path, hosts: str | Iterable[str],
                       valid_for: Duration | None) -> None:
    each = [hosts] if isinstance(hosts, str) else iterate_limited(hosts, "hosts")
    invoke(function, c_text(os.fsencode(_absolute(path, "the credentials file")), "the path"),
           b",".join(c_text(host, "the host") for host in each), make_options({"valid_for": valid_for}))


def create_cluster_credentials(path: Path, hosts: str | Iterable[str] = (), *,
                               valid_for: Duration | None = None) -> None:
    """Writes the private file for the option credentials_file of a new cluster. It never overwrites a file.

    `hosts` are the names, addresses or wildcards that clients dial beside the peers' own. The public file
    for the clients' tls_authority is written beside it: cluster.public.pem for cluster.pem.
    """
    _write_credentials(library.peerq_create_cluster_credentials, path, hosts, valid_for)


def renew_cluster_credentials(path: Path, added_hosts: str | Iterable[str] = (), *,
                              valid_for: Duration | None = None) -> None:
    """Replaces only the certificate in a credentials file, atomically. Peers need no restart."""
    _write_credentials(library.peerq_renew_cluster_credentials, path, added_hosts, valid_for)


def create_key(path: Path) -> None:
    """Writes a new key for the option key_file of a cluster. It never overwrites a file."""
    invoke(library.peerq_create_key, c_text(os.fsencode(_absolute(path, "the key file")), "the path"))
