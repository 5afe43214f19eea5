"""Durable message queues in a directory, in a cluster or on a server.

The manual page is docs/manual/interfaces/python.md.

    with peerq.open("jobs.peerq") as service:
        jobs = service.queue("jobs")
        jobs.send("hello")
        for message in jobs.consume():
            with message:
                print(message.text)

Arguments have these forms:
- A body is bytes, or text that is sent as UTF-8. It is never pickled or unpickled.
- A duration is a timedelta, a number of seconds, or text such as "1h30m".
- A time is a datetime, a Unix time or ISO 8601 text. A datetime without a zone is local time. Results have
  aware datetimes in UTC.
- A group id, deduplication id, correlation id or unique key is text, bytes or a UUID. A UUID is the same id
  as its `str`.
- Another queue, as in `dead_letter_queue`, is the queue or its name.
- A path is text or a Path, and may begin with `~` for the home directory.

Any number of `_async` calls can be gathered. At most 128 calls of one method and queue run at once, and the
others wait for their turn, in order. A `wait` or `timeout` of the call includes that wait. For sends and
receives, so does a `call_timeout` that the program has set. Otherwise sends and receives keep waiting for as
long as the earlier ones succeed or find the queue full. If the server is silent, they all end after 30 s.
"""

from . import _lazy
from ._consumer import Consumer
from ._errors import (AuthFailed, AuthRequired, BatchError, BatchTooLarge, Cancelled, Closed, Corrupt,
                      DataDirLocked, Error, Forked, InUse, InvalidArgument, InvalidName, InvalidReceipt,
                      LeaseExpired, LeaseHeld, LimitExceeded, MessageNotFound, MessageTooLarge, NodeFailed,
                      NoQuorum, NotSupported, OutcomeUnknown, PermissionDenied, QueueDeleted, QueueFull,
                      QueueNotFound, StaleReceipt, StorageFull, Timeout, Unreachable)
from ._message import Batch, Message
from ._native import library as _library
from ._options import Body, Duration
from ._queue import Outgoing, Queue, Sent
from ._service import (Service, connect, create_cluster_credentials, create_key, open, open_peer,
                       renew_cluster_credentials)
from ._temporary import temporary
from ._topics import Published, Topic
from ._transaction import Sends, Transaction, done_and
from ._typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ._monitoring import (BackupSummary, DiskMetrics, LatencyHistogram, LinkMetrics, MemoryMetrics,
                              Metrics, QueueMetrics, QueueTotals, Readiness, ShardMetrics, UsageMetrics,
                              UserMetrics)
    from ._statistics import Statistics
    from ._views import (Drained, Explanation, Failure, GroupSummary, Hold, Listing, MessageSummary,
                         PastFailure, RedriveStatus, RequestOutcome, Retried, ScheduleSummary, Subscription,
                         TopicDescription, TopicStatistics)
else:
    def __getattr__(name: str) -> object:
        if name in __all__:
            globals()[name] = getattr(_lazy, name)
            return globals()[name]
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")

    def __dir__() -> list[str]:
        return sorted({*globals(), *__all__})

__version__: str = _library.peerq_version().decode()

__all__ = [
    "connect", "create_cluster_credentials", "create_key", "open", "open_peer", "renew_cluster_credentials",
    "done_and", "temporary",
    "Batch", "Body", "Consumer", "Duration", "Message", "Outgoing", "Published", "Queue", "Sent", "Service",
    "Sends", "Statistics", "Topic", "Transaction", "Drained",
    "BackupSummary", "DiskMetrics", "Explanation", "Failure", "GroupSummary", "Hold", "LatencyHistogram",
    "LinkMetrics", "Listing", "MemoryMetrics", "MessageSummary", "Metrics", "PastFailure", "QueueMetrics",
    "QueueTotals", "Readiness", "RedriveStatus", "RequestOutcome", "Retried", "ScheduleSummary",
    "ShardMetrics", "Subscription", "TopicDescription", "TopicStatistics", "UsageMetrics", "UserMetrics",
    "AuthFailed", "AuthRequired", "BatchError", "BatchTooLarge", "Cancelled", "Closed", "Corrupt",
    "DataDirLocked", "Error", "Forked", "InUse", "InvalidArgument", "InvalidName", "InvalidReceipt",
    "LeaseExpired", "LeaseHeld", "LimitExceeded", "MessageNotFound", "MessageTooLarge", "NodeFailed",
    "NoQuorum", "NotSupported", "OutcomeUnknown", "PermissionDenied", "QueueDeleted", "QueueFull",
    "QueueNotFound", "StaleReceipt", "StorageFull", "Timeout", "Unreachable",
]
