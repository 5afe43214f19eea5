#pragma once
// Accounts for every message of a case.

#include <cstddef>
#include <cstdint>
#include <mutex>
#include <span>
#include <vector>

#include "peerq/delivery.hpp"
#include "peerq/message.hpp"

namespace peerq::bench::scale {

/// Messages are numbered within *streams*, and carry both numbers in their bodies. In a FIFO queue a stream
/// is a group, and must have only one sender.
/// **Thread** any. **Errors** a violation throws CannotMeasure.
class Ledger {
 public:
  /// `body_bytes` is at least 8.
  Ledger(std::size_t streams, std::size_t body_bytes, bool is_fifo = false)
      : body_bytes_(body_bytes), is_fifo_(is_fifo), streams_(streams) {}

  /// Returns the next message of the stream.
  Message next(std::size_t stream);
  void acknowledge(const Message& message);
  /// Rejects a message that was never sent, is stored twice, or has overtaken another of its group.
  void receive(std::span<const Delivery> deliveries);
  /// Rejects the run if an acknowledged message was not received.
  void check_complete() const;

 private:
  struct Label {
    std::uint32_t stream = 0;
    std::uint32_t number = 0;
  };
  /// A message may be received before its acknowledgement arrives.
  struct Entry {
    bool is_acknowledged = false;
    bool is_received = false;
  };

  Label label_of(std::string_view body) const;

  const std::size_t body_bytes_;
  const bool is_fifo_;
  mutable std::mutex mutex_;
  std::vector<std::vector<Entry>> streams_;
};

}  // namespace peerq::bench::scale
