#pragma once
// Reads what is intact in a corrupt data directory, without LMDB and without writing anything.
// For the root and each replica, a salvage takes these steps:
//
// 1. It collects the intact records after each checkpoint, from the LMDB log and from every block of the
//    journal that has a valid frame header. Each record has its own checksum, so a damaged frame keeps its
//    other records.
// 2. It applies them in memory, up to the first gap. If the state has any damage beyond payloads, it applies
//    none.
// 3. From the remaining records it takes only the sends and configurations.
//
// It then reads the messages of all stores, part by part. Moving messages, and payloads whose rows are lost,
// follow.
//
// If one meta page of a file is unreadable, it uses the other. It scans a damaged file for leaves to which no
// index page leads any more. The caller sends the results to a new node, whose directory is built in a folder
// of the target, beside COPYING, and then moved up.

#include <cstdint>
#include <optional>
#include <string>

#include "peerq/engine/commands/query.hpp"
#include "peerq/engine/rows/group_rows.hpp"
#include "peerq/engine/rows/message_past.hpp"
#include "peerq/engine/rows/schedule_rows.hpp"
#include "peerq/port/codec.hpp"
#include "peerq/port/store_copy.hpp"

namespace peerq::storage {

struct SalvagedMessage {
  QueueId queue;
  /// None for a send in an entry that was not applied.
  std::optional<MessageId> id = {};
  /// The encoded message.
  SharedBytes payload = {};
  std::string group = {};
  std::uint8_t priority = limits::priority_default;
  /// When it becomes ready, and when it expires; 0 = none.
  WallTime due = {};
  WallTime expires = {};
  /// The whole length of the time-to-live that ends at `expires`.
  Milliseconds time_to_live = {};
  /// The time from which its retention counts; 0 if that is unknown, or if the message is moving.
  WallTime retention_base = {};
  engine::MessagePast past = {};
  /// The deduplication id that it holds (S96), if any.
  std::string held_id = {};
};

/// Receives what a salvage finds. A `QueueId` may be that of a part of a spread queue, or of a queue whose
/// configuration is lost.
class SalvageSink {
 public:
  virtual ~SalvageSink() = default;
  /// If false, the files are taken to be intact, and messages may come with only their queue and the times
  /// that they would have after a restore.
  virtual bool needs_contents() const noexcept = 0;
  /// Reads the clock to which the times of messages are converted.
  virtual WallTime now() const = 0;
  /// The time that is known to have passed since `newest`, the shard's newest stamps, whatever the clock
  /// says.
  virtual Milliseconds downtime(ShardId /*shard*/, Stamps /*newest*/) { return {}; }
  /// A queue or a topic. It may come in several versions, the catalog's first. All come before the messages.
  virtual void add_queue(const engine::QueueConfig& config) = 0;
  virtual void add_user(engine::UserInfo user) = 0;
  /// The messages of a group, and those without one of a priority, come in order. An error ends the salvage.
  virtual Result<void> add_message(SalvagedMessage message) = 0;
  /// A group that is paused or parked. All come before the messages.
  virtual void add_held_group(QueueId queue, engine::GroupRow group) = 0;
  virtual void add_schedule(engine::ScheduleKey key, engine::ScheduleRow schedule,
                            engine::ScheduleBodyRow body) = 0;
  /// `queue` is 0 if it is unknown.
  virtual void add_loss(QueueId queue, std::optional<MessageId> message, std::string what) = 0;
};

/// No node can open the directory meanwhile. **Errors** data_dir_locked, data_dir_unsupported,
/// version_mismatch, limit_exceeded; those of `sink` and `look`.
Result<void> salvage_directory(const std::string& directory, port::EntryDecoder& decoder, SalvageSink& sink,
                               port::Look look);

}  // namespace peerq::storage
