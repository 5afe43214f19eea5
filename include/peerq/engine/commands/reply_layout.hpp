#pragma once
// The stored form of a reply, which a session returns for a retried request (S18). Delivered messages are
// stored as leases and read again while those are live.
#include "peerq/base/header_begin.ipp"

#include <string>

#include "peerq/engine/commands/reply.hpp"
#include "peerq/engine/rows/layout.hpp"
#include "peerq/engine/rows/queue_rows.hpp"

namespace peerq::engine {
inline namespace v1 {

struct GivenLease {
  QueueId queue;
  LeaseRef lease;
};

struct StoredReply {
  errc code = errc::ok;
  std::string detail;
  std::uint64_t count = 0;
  std::vector<ItemReply> items;
  std::vector<GivenLease> leases;
  /// The messages were deleted on delivery, so they cannot be returned again (S69).
  bool erased = false;
  std::optional<QueueConfig> config;

  /// For an unfinished settlement, `count` has the number of items that were left for a later entry.
  std::uint64_t deferred_items() const noexcept { return count; }
  void set_deferred_items(std::uint64_t left) noexcept { count = left; }

  static void layout(auto& archive, auto& reply) {
    layout_errc(archive, reply.code);
    archive.text(reply.detail);
    archive.field(reply.count);
    constexpr std::size_t item_bytes_min = 12;
    detail::layout_size(archive, reply.items, item_bytes_min);
    for (auto& item : reply.items) {
      layout_errc(archive, item.code);
      archive.field(item.id.incarnation);
      archive.field(item.id.sequence);
      archive.field(item.granted_ms);
      archive.field(item.already_gone);
      archive.field(item.already_returned);
      archive.field(item.deduplicated);
      archive.field(item.requester_gone);
    }
    detail::layout_size(archive, reply.leases, item_bytes_min);
    for (auto& given : reply.leases) {
      archive.field(given.queue);
      archive.field(given.lease.sequence);
      archive.field(given.lease.attempt);
    }
    archive.field(reply.erased);
    bool has_config = reply.config.has_value();
    archive.field(has_config);
    if (!has_config) return;
    if constexpr (std::remove_reference_t<decltype(archive)>::reading) reply.config.emplace();
    detail::layout_config(archive, *reply.config);
    detail::layout_later_fields(archive, *reply.config);
  }

 private:
  static void layout_errc(auto& archive, auto& code) {
    auto number = static_cast<std::uint16_t>(code);
    archive.field(number);
    if constexpr (std::remove_reference_t<decltype(archive)>::reading) code = static_cast<errc>(number);
  }
};

}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
