#pragma once
// Keeps the payload of a connection's last send if it was large and the node did not store it. A bridge can
// then retry the send without uploading the payload again (docs/contributing/protocol.md, refused messages).

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "call/request.hpp"

namespace peerq::remote {

/// **Thread** one at a time.
class RefusedPayload {
 public:
  struct Payload {
    SharedBytes bytes;
    std::uint32_t counted_bytes = 0;
  };

  RefusedPayload() = default;
  RefusedPayload(const RefusedPayload&) = delete;
  RefusedPayload& operator=(const RefusedPayload&) = delete;
  ~RefusedPayload() { clear(); }

  /// Keeps the payload if the send has no session, and consists of one large message with a deduplication id.
  /// Call this before the node gets the request, because the node may change the request.
  void on_send(const node::SendRequest& send) {
    clear();
    if (send.origin.session != SessionId() || send.items.size() != 1) return;
    const engine::SendItem& item = send.items.front();
    const std::size_t size = item.payload.size();
    if (size < bytes_min || item.deduplication_id.empty()) return;
    id_ = as_text(item.deduplication_id);
    call_number_ = send.call_number;
    payload_ = {send.payloads.front(), item.counted_bytes};
    if (process_bytes.fetch_add(size) + size > process_bytes_max) clear();
  }

  /// Drops the kept payload if its send has succeeded.
  void on_finished(const node::Request& request) noexcept {
    if (request.call_number != call_number_ || request.error != errc::ok) return;
    if (request.reply.items.empty() || request.reply.items.front().code == errc::ok) clear();
  }

  std::optional<Payload> find(std::string_view deduplication_id) const {
    if (payload_.bytes.empty() || deduplication_id != id_) return std::nullopt;
    return payload_;
  }

 private:
  static constexpr std::size_t bytes_min = 2 * 1024;
  static constexpr std::size_t process_bytes_max = 64 * 1024 * 1024;
  /// The total size of the payloads that all connections of this process keep.
  static inline std::atomic<std::size_t> process_bytes{0};

  void clear() noexcept {
    if (payload_.bytes.empty()) return;
    process_bytes -= payload_.bytes.size();
    payload_ = {};
  }

  /// The kept payload. If it is empty, `id_` and `call_number_` have no meaning.
  Payload payload_;
  std::string id_;
  std::uint64_t call_number_ = 0;
};

}  // namespace peerq::remote
