#pragma once
// `Observer`, the interface for receiving log lines, events and counters (see port/observer.hpp), and one
// that logs to standard error.
//
// A peer logs a warning when its disk is slow or nearly full, when it has had no leader for 10 s, and when a
// spread shard is unavailable. The leader also warns of the other peers' disks, and of peers that cannot
// reach each other. A line of level `info` follows when the condition ends.
#include "peerq/base/header_begin.ipp"

#include <memory>

#include "peerq/base/export.hpp"
#include "peerq/port/observer.hpp"

namespace peerq {

/// Returns an observer that writes the log lines of level `minimum` and above to standard error, with their
/// time and level, as `peerq serve` does. It also logs the events `storage_full` and `clock_suspect` as
/// errors. Unlike the log of a node or client without an observer, it has no rate limit.
///
/// Lines of different threads never mix. Control characters and invalid UTF-8 are escaped. If standard error
/// is closed or has lost its reader, the line is dropped, and no `SIGPIPE` is raised.
/// **Thread** any. Like other output, it blocks while standard error is a full pipe.
PEERQ_API std::shared_ptr<Observer> stderr_observer(LogLevel minimum = LogLevel::info);

}  // namespace peerq

#include "peerq/base/header_end.ipp"
