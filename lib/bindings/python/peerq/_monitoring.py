"""The results of a service's calls. This module is loaded at its first use: dataclasses is slow to import.

peerq/metrics.hpp describes each figure.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import timedelta

from ._record import Record
from ._statistics import Statistics


@dataclass(frozen=True)
class Readiness:
    """Whether requests can be served now, or the `reason` why not. It is true only if `ready`."""

    alive: bool
    ready: bool
    reason: str | None
    without_quorum: timedelta | None

    def __bool__(self) -> bool:
        return self.ready


@dataclass(frozen=True)
class BackupSummary:
    """The size of a backup's files. `omissions` says which stored messages it lacks, if any."""

    bytes: int
    omissions: str | None = None


@dataclass(frozen=True)
class QueueMetrics:
    """This peer's copy of a queue, or of one partition of a spread queue."""

    name: str
    partition: int
    is_leader: bool
    statistics: Statistics


@dataclass(frozen=True)
class QueueTotals:
    """Sums over all queues that this peer stores."""

    queues: int
    ready: int
    delayed: int
    in_flight: int
    parked: int
    bytes: int
    oldest_age: timedelta


@dataclass(frozen=True)
class UsageMetrics:
    """Finished requests since the node was opened."""

    requests: int
    bytes_in: int
    bytes_out: int


@dataclass(frozen=True)
class UserMetrics:
    """The requests of one user. The node's owner has id 0 and an empty name."""

    id: int
    name: str
    usage: UsageMetrics


@dataclass(frozen=True)
class LatencyHistogram:
    """Durations since the node was opened. `buckets` are not cumulative, and the last has no upper bound."""

    bounds: tuple[timedelta, ...]
    buckets: tuple[int, ...]
    count: int
    sum: timedelta


@dataclass(frozen=True)
class DiskMetrics:
    """The data files and their file system. A `limit_bytes` of 0 is no limit."""

    used_bytes: int
    free_bytes: int | None
    limit_bytes: int
    send_room_bytes: int
    is_slow: bool
    is_low: bool
    refusals: int


@dataclass(frozen=True)
class MemoryMetrics:
    """The memory of the node's process."""

    resident_bytes: int | None
    budget_bytes: int
    unsaved_bytes: int
    waiting_bytes: int


@dataclass(frozen=True)
class ShardMetrics:
    """This peer's replica of a shard. `leader` is the id of a peer, or 0 if there is none."""

    name: str
    leader: int
    is_leader: bool
    is_stopped: bool
    term: int
    elections: int
    applied: int
    lag: int
    follower_lag: int


@dataclass(frozen=True)
class LinkMetrics:
    """This peer's connection to another member of the cluster."""

    peer: int
    is_connected: bool


@dataclass(frozen=True)
class Metrics:
    """The figures of one peer, server or directory."""

    queues: tuple[QueueMetrics, ...]
    queues_omitted: int
    totals: QueueTotals
    users: tuple[UserMetrics, ...]
    users_omitted: int
    usage: UsageMetrics
    send_latency: LatencyHistogram
    failed_sends: int
    commit_latency: LatencyHistogram
    disk: DiskMetrics
    memory: MemoryMetrics
    shards: tuple[ShardMetrics, ...]
    spread_shards: int
    links: tuple[LinkMetrics, ...]
    checkpoint_latency: LatencyHistogram
    tolerated_failures: int | None


def _read_histogram(record: Record, prefix: str) -> LatencyHistogram:
    buckets = record.items(prefix + "buckets")
    return record.build(
        LatencyHistogram, prefix,
        bounds=tuple(timedelta(microseconds=bucket.read("bound_us", "int")) for bucket in buckets[:-1]),
        buckets=tuple(bucket.read("count", "int") for bucket in buckets),
        sum=timedelta(microseconds=record.read(prefix + "sum_us", "int")))


def read_metrics(record: Record) -> Metrics:
    queues = record.items("queues")
    users = record.items("users")
    return record.build(
        Metrics,
        queues=tuple(queue.build(QueueMetrics, statistics=queue.build(Statistics)) for queue in queues),
        totals=record.build(QueueTotals, "totals."),
        users=tuple(user.build(UserMetrics, usage=user.build(UsageMetrics, "usage.")) for user in users),
        usage=record.build(UsageMetrics, "usage."),
        send_latency=_read_histogram(record, "send_latency."),
        commit_latency=_read_histogram(record, "commit_latency."),
        checkpoint_latency=_read_histogram(record, "checkpoint_latency."),
        disk=record.build(DiskMetrics, "disk."),
        memory=record.build(MemoryMetrics, "memory."),
        shards=tuple(shard.build(ShardMetrics) for shard in record.items("shards")),
        links=tuple(link.build(LinkMetrics) for link in record.items("links")))
