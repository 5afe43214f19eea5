"""Reads the broker URL and the transport options of a kombu connection."""

from __future__ import annotations

import os
import re
import sys
from collections.abc import Mapping
from typing import Any
from urllib.parse import parse_qsl, unquote

from .._errors import InvalidArgument
from .._options import duration_seconds
from .._passwords import hide_password
from .._service import Service, _absolute, connect, open
from .._warnings import warn

# Before version 5.7, kombu allows this prefix, but does not remove it from the URLs of a list.
_TRANSPORT = r"peerq\.celery[:.]Transport\+"
_SERVER = re.compile(r"(?:peerq\+|peerq://)?(tcp|tls|shm)://(.*)", re.I | re.S)
_DIRECTORY = re.compile(r"peerq://(.*)", re.I | re.S)
# A port or a login, where the name of a directory should begin.
_HOST = re.compile(r"[^/]*:(\d+(/|$)|.*@)")
# A host without a port, or any name before RabbitMQ's virtual host. A folder may have such a name.
_BARE_HOST = re.compile(r"([^/]*@)?(localhost|\d+(\.\d+){3}|\[[\da-f:]+\])(/|$)"
                        r"|[^/]+(?<![.~])/(/|%2f)$", re.I)
# kombu itself reads these options, or they ask for what this transport always does.
_KOMBU_OPTIONS = frozenset("""callback confirm_publish connect_retries_timeout errback interval_max
    interval_start interval_step max_retries on_revive polling_interval retry_errors retry_policy""".split())
# `global_keyprefix` is not among these: without it, applications would take each other's tasks.
_REDIS_OPTIONS = frozenset("""ack_emulation client_name fanout_patterns fanout_prefix health_check_interval
    master_name max_connections min_other_sentinels priority_steps queue_order_strategy retry_on_timeout
    sentinel_kwargs sep socket_connect_timeout socket_keepalive socket_keepalive_options socket_timeout
    unacked_index_key unacked_key unacked_mutex_expire unacked_mutex_key unacked_restore_limit""".split())
_REDIS_PRIORITY_OPTIONS = frozenset(["priority_steps", "queue_order_strategy"])
_LEASE_HOURS_MAX = 12
_SSL_FILES = {"ca_certs": "tls_authority", "certfile": "tls_certificate", "keyfile": "tls_key"}


def _own_options(connection: Any) -> dict[str, Any]:
    """kombu adds the retry policy of each send to the connection's options."""
    options = dict(connection.transport_options)
    return {name: value for name, value in options.items() if name not in _KOMBU_OPTIONS}


def _is_address(directory: str) -> bool:
    """A folder that exists may hold tasks, so it counts as a directory if its name can be one."""
    if "://" in directory or _HOST.match(directory):
        return True
    return _BARE_HOST.match(directory) is not None and not os.path.lexists(unquote(directory))


def is_pool_child() -> bool:
    billiard = sys.modules.get("billiard.process")
    return billiard is not None and billiard.current_process()._parent_pid is not None


def _read_lease(value: object) -> float:
    """Redis needs a value above the longest task and the longest delay, so a day or more is common."""
    seconds = duration_seconds(value, "visibility_timeout")
    limit = _LEASE_HOURS_MAX * 3_600
    if seconds > limit:
        warn("the broker option visibility_timeout is reduced from %.0fs to the limit of %d hours; consider "
             "removing it, because on peerq it is only how long a dead worker's tasks stay away",
             seconds, _LEASE_HOURS_MAX)
    return min(seconds, limit)


class Settings:
    """Where the queues are, and how to use them."""

    def __init__(self, connection: Any) -> None:
        self._directory: str | None = None
        self._addresses: list[str] = []
        self._options: dict[str, Any] = {"user": connection.userid, "password": connection.password}
        urls = list(dict.fromkeys(connection.alt or [connection.hostname or ""]))
        if any("@" in url and "://" not in url for url in urls[1:]):  # Both halves would be shown otherwise.
            raise InvalidArgument("the broker URL has an @ after a ;, but no further URL begins there; write "
                                  "%3B for a ; in a password")
        for url in urls:
            self._read_url(url)
        if self._directory is not None and len(urls) > 1:
            raise InvalidArgument("several broker URLs must be the peers of one cluster, not directories")
        if connection.ssl:
            self._read_ssl(connection.ssl)
        if self._addresses:
            self._options.setdefault("connect_timeout", connection.connect_timeout)
        self._options.update(_own_options(connection))
        # These show that the program counts on Redis's order, in which priority 0 runs first.
        self.redis_priority_options = sorted(self._options.keys() & _REDIS_PRIORITY_OPTIONS)
        self._drop_redis_options()
        lease = self._options.pop("visibility_timeout", None)
        self.visibility_timeout = None if lease is None else _read_lease(lease)
        self.queue_options: Mapping[str, Any] = self._options.pop("queue_options", None) or {}
        if not isinstance(self.queue_options, Mapping):
            raise TypeError(f"queue_options must be a mapping, not {type(self.queue_options).__name__}")

    @property
    def has_server(self) -> bool:
        return bool(self._addresses)

    def call_timeout(self) -> float | None:
        """Returns None unless the program has set that option."""
        timeout = self._options.get("call_timeout")
        return None if timeout is None else duration_seconds(timeout, "call_timeout")

    def answer_timeout(self) -> float | None:
        """Returns how long the server may take to answer a check, or None if only `call_timeout` applies."""
        timeout = self._options.get("connect_timeout")
        if not self.has_server or not timeout or self._options.get("call_timeout") or is_pool_child():
            return None
        return duration_seconds(timeout, "connect_timeout")

    def open_service(self) -> Service:
        if self._directory is None:
            return connect(self._addresses, **{**self._options, "celery_rules": True})
        # A time limit can kill a pool's child, and every process would then wait for a recovery.
        return open(self._directory, **{"yield_host": is_pool_child(), **self._options, "celery_rules": True})

    def _drop_redis_options(self) -> None:
        names = sorted(self._options.keys() & _REDIS_OPTIONS)
        for name in names:
            del self._options[name]
        if names:
            warn("these broker options are for Redis, and peerq ignores them: %s", ", ".join(names))

    def _read_url(self, url: str) -> None:
        place, _, query = re.sub(f"^{_TRANSPORT}", "", url).partition("?")
        if "@" in query:  # An error about the address or an option could otherwise show part of a password.
            raise InvalidArgument("the broker URL has an @ after a ?; write %3F for a ? in a password, "
                                  "and %40 for an @ in an option")
        self._options.update(parse_qsl(query, keep_blank_values=True))
        if server := _SERVER.fullmatch(place):
            self._read_server(server[1].lower(), server[2])
            return
        directory = _DIRECTORY.fullmatch(place)
        if directory is None or _is_address(directory[1]):
            raise InvalidArgument(f"the broker URL {hide_password(url)!r} must be peerq://DIRECTORY, or the "
                                  "address of a server, such as peerq+tls://HOST:PORT")
        self._directory = _absolute(unquote(directory[1]), "the directory of the broker URL")

    def _read_server(self, scheme: str, rest: str) -> None:
        if "@" in rest and not rest.startswith("/"):
            login, _, rest = rest.rpartition("@")
            user, _, password = login.partition(":")
            self._options["user"] = unquote(user)
            if password:
                self._options["password"] = unquote(password)
        for host in rest.split(","):
            address = unquote(host.strip().removeprefix("peerq+").rstrip("/"))
            self._addresses.append(address if "://" in address else f"{scheme}://{address}")

    def _read_ssl(self, ssl: object) -> None:
        if any(address.startswith("tcp://") for address in self._addresses):
            raise InvalidArgument("broker_use_ssl is set, so the broker URL needs tls:// instead of tcp://")
        if isinstance(ssl, Mapping):
            for name, path in ssl.items():
                if option := _SSL_FILES.get(name.removeprefix("ssl_")):  # Redis's names have this prefix.
                    self._options[option] = path


_in_use: dict[str, Settings] = {}


def settings_of(connection: Any) -> Settings:
    """Equal connections share the result, so a relative path keeps its meaning after a task's chdir."""
    timeout = connection.connect_timeout if _SERVER.match(connection.hostname or "") else None
    key = repr([connection.hostname, connection.alt, connection.userid, connection.password, connection.ssl,
                timeout, _own_options(connection)])
    return _in_use.get(key) or _in_use.setdefault(key, Settings(connection))
