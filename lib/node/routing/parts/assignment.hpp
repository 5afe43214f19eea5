#pragma once
// Chooses the part for each message of a call (S80, S84, S86).
//
// A call in a session may be retried through any peer, and each message must then reach the same part as
// before. The choice for such a call therefore depends only on the call, and not on the state of this peer.
//
// If the queue has been spread further, the parts are chosen one generation at a time (parts.hpp explains the
// terms). The messages are first assigned to the parts of generation 0. For each later generation, the
// messages of each parent are then divided among its successors. A message thus ends up in the same part
// whether a router sends it there directly or a parent relays it.

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "node/routing/parts/parts.hpp"

namespace peerq::routing {

/// The generation for which a send or a transaction is routed.
struct SendGeneration {
  std::size_t number = 0;
  /// Whether a later generation exists, so that the send may reach a sealed part and be relayed.
  bool is_superseded = false;
};
SendGeneration generation_for(const engine::QueueConfig& queue, const engine::Origin& origin);

/// Returns the part for a key. The key is a group id, or the deduplication id of a message without a group.
std::size_t part_for_key(const engine::QueueConfig& queue, std::size_t generation, Bytes key);
/// Returns the part for the message's key, or nothing if the message has no key and may go to any part.
std::optional<std::size_t> part_for_item(const engine::QueueConfig& queue, std::size_t generation,
                                         const engine::SendItem& item);
/// Returns the parts that accept new messages in the given generation.
engine::PartSet active_parts(const engine::QueueConfig& queue, std::size_t generation);
/// Checks that the queue can deduplicate the messages. Each part detects only the duplicates of its own
/// messages. **Errors** cross_shard if a duplicate could have a different group id, and so go to a different
/// part.
Error check_deduplication(const engine::QueueConfig& queue, std::size_t generation,
                          std::span<const engine::SendItem> items);

class Assignment {
 public:
  /// If `is_atomic` is true, all messages go to the same part. An empty `items` stands for one message
  /// without a key.
  Assignment(Router& router, const node::Request& call, const engine::QueueConfig& queue,
             std::span<const engine::SendItem> items, bool is_atomic);

  /// Adds `parts` to the parts that messages without a key avoid. Use this only for a call without a session.
  void pass_over(engine::PartSet parts) noexcept { avoided_ |= parts; }
  /// Chooses the part of each message, by following the generations from 0 up to `generation`.
  void choose(std::size_t generation);
  /// Divides the messages, which have all reached `parent`, among that part's successors in `generation`.
  void divide(std::size_t parent, std::size_t generation);

  std::size_t part_of(std::size_t item) const noexcept { return parts_[item]; }
  engine::PartSet all() const noexcept;

 private:
  void deal(std::size_t from, std::size_t generation, engine::PartSet candidates);

  const engine::QueueConfig& queue_;
  const std::span<const engine::SendItem> items_;
  const bool is_atomic_;
  /// For messages without a key: `seed_` selects the first part to use, and `avoided_` holds the parts to
  /// skip.
  std::uint64_t seed_ = 0;
  engine::PartSet avoided_ = 0;
  std::vector<std::uint8_t> parts_;
};

}  // namespace peerq::routing
