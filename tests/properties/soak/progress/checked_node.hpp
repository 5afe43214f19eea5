#pragma once
// A node whose calls are watched for their deadline, checked for errors that the faults do not explain, and
// recorded in the ledger.

#include <chrono>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "ledger.hpp"
#include "peerq/peerq.hpp"

namespace peerq::progress {

inline constexpr std::chrono::seconds call_timeout{10};

/// Whether a call may be refused for lack of disk space.
enum class Space : std::uint8_t { needed, not_needed };

class CheckedNode {
 public:
  /// With `allocations_fail`, any call may throw or fail once an allocation has failed.
  CheckedNode(Ledger& ledger, bool allocations_fail) noexcept
      : ledger_(ledger), allocations_fail_(allocations_fail) {}

  /// Makes one call. `name` must be a string literal.
  template <class Function>
  auto call(const char* name, Space space, Function function) {
    begin(name);
    auto result = function();
    check(name, space, result.error());
    return result;
  }
  /// Starts the time limit for a call that returns no `Result`.
  void begin(const char* name) noexcept;

  /// Returns whether the node is open.
  bool open(const std::string& directory, std::uint64_t max_disk_bytes);
  void close();
  /// Destroys the node without closing it.
  void destroy();
  Node& node() { return node_.value(); }
  Ledger& ledger() noexcept { return ledger_; }
  bool is_disturbed() const noexcept;

  /// The queue, if it exists.
  std::optional<Queue> find(QueueKind kind);
  /// Sends messages of the ledger, and returns how many were acknowledged.
  std::size_t send(const Queue& queue, std::span<const Message> messages, const BatchOptions& options = {});
  /// A full disk must have room for the leases of one whole batch, but not for more.
  Space space_for_leases(const Queue& queue);
  /// `options` must name the visibility timeout.
  std::vector<Delivery> receive(const Queue& queue, const ReceiveOptions& options);
  void erase(const Queue& queue, std::span<const Delivery> deliveries);
  void purge(QueueKind kind, const Queue& queue);

 private:
  void check(const char* name, Space space, const Error& error);

  Ledger& ledger_;
  const bool allocations_fail_;
  std::optional<Node> node_;
};

}  // namespace peerq::progress
