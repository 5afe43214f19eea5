#pragma once
// The facts that a peer remembers across restarts about itself and its cluster. They are stored outside the
// replicated tables, so that they do not affect the digest of any shard's state, and so that older releases
// can still open the directory.

#include <atomic>
#include <cstdint>
#include <functional>
#include <utility>

#include "peerq/base/result.hpp"

namespace peerq::node {

/// A change takes effect at once, and is durable after the next `save`. **Thread** any.
class PeerRecord {
 public:
  struct Contents {
    /// A log entry version that every member is known to support, or 0 if none is known. It never decreases.
    std::uint16_t cluster_version = 0;
    /// Whether the peer has joined an existing cluster and has never been ready since.
    bool is_new = false;

    friend bool operator==(const Contents&, const Contents&) = default;
  };
  /// Stores the contents durably.
  using Write = std::function<Result<void>(const Contents&)>;

  /// Creates a record that is kept only in memory.
  PeerRecord() : PeerRecord({}, [](const Contents&) { return Result<void>(); }) {}
  PeerRecord(Contents stored, Write write)
      : write_(std::move(write)),
        cluster_version_(stored.cluster_version),
        is_new_(stored.is_new),
        stored_version_(stored.cluster_version),
        is_stored_as_new_(stored.is_new) {}

  std::uint16_t cluster_version() const noexcept { return cluster_version_.load(); }
  void raise_cluster_version(std::uint16_t version) noexcept {
    std::uint16_t known = cluster_version();
    while (known < version && !cluster_version_.compare_exchange_weak(known, version)) {
    }
  }
  bool is_new() const noexcept { return is_new_.load(); }
  void mark_ready() noexcept { is_new_.store(false); }

  bool is_saved() const noexcept {
    return stored_version_.load() == cluster_version() && is_stored_as_new_.load() == is_new();
  }
  /// Writes the record to disk, and blocks until it is durable.
  /// **Errors** those of `Write`. **Thread** any, but only one call at a time.
  Result<void> save() {
    const Contents contents{cluster_version(), is_new()};
    if (auto written = write_(contents); !written) return written;
    stored_version_.store(contents.cluster_version);
    is_stored_as_new_.store(contents.is_new);
    return {};
  }

 private:
  const Write write_;
  std::atomic<std::uint16_t> cluster_version_;
  std::atomic<bool> is_new_;
  std::atomic<std::uint16_t> stored_version_;
  std::atomic<bool> is_stored_as_new_;
};

}  // namespace peerq::node
