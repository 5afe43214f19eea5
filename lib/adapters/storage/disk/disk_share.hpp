#pragma once
// Divides one `max_disk_bytes` among the stores of a node. Each store claims the space of its files, its
// reserves and the sends that it has accepted, and may grow into whatever the others have not claimed.
//
// A store that is about to be created can have a *reservation*, which withholds a part of the limit and of
// the free disk space from the others. The stores of new shards are created only after the catalog has stored
// their queue, so a single node makes their reservations when it admits the request. Those that no store has
// taken end with the request. A reservation neither binds other programs nor survives a crash, so the call's
// result depends on whether the stores were really created (S54). A replica is created only once its files
// hold their reserves, unless they are copy-on-write.
// **Source** docs/contributing/storage.md, several stores.

#include <atomic>
#include <cstdint>
#include <memory>
#include <mutex>
#include <utility>

namespace peerq::storage {

/// The least that a new replica takes with its files. A reservation withholds this much of the disk.
inline constexpr std::uint64_t replica_bytes_min = std::uint64_t{768} << 10;

/// Pass the same object to `open_store` for all stores that share a limit. **Thread** any.
class DiskShare {
 public:
  class Member;

  /// The bytes that all stores claim now. Stores without a limit claim only their reserves.
  std::uint64_t claimed_bytes() const {
    const std::lock_guard lock(mutex_);
    return claimed_;
  }

 private:
  std::atomic<std::uint32_t> members_{0};
  /// The reservations, including those of stores that are being opened. Changed with the mutex held.
  std::atomic<std::uint32_t> reservations_{0};
  /// Guards the fields below and those of all members.
  mutable std::mutex mutex_;
  std::uint64_t claimed_ = 0;
  /// The reservations that no store has taken yet, and what each of them withholds of the limit.
  std::uint32_t untaken_ = 0;
  std::uint64_t reservation_bytes_ = 0;
};

/// The claims of one store. They end with this object. **Thread** any.
class DiskShare::Member {
 public:
  /// What a store needs to open.
  struct Demand {
    std::uint64_t reserves = 0;
    /// 0 = no limit but the disk.
    std::uint64_t limit = 0;
    std::uint64_t disk_free = 0;
    /// An existing store is admitted in any case, and so is the first.
    bool is_new = false;
  };

  /// Claims the reserves. Null if they do not fit beside the other stores. A new store takes a reservation,
  /// if there is one.
  static std::unique_ptr<Member> join(std::shared_ptr<DiskShare> share, const Demand& demand);

  Member(const Member&) = delete;
  Member& operator=(const Member&) = delete;
  ~Member();

  /// How many stores share the disk, with this one.
  std::uint32_t stores() const noexcept { return share_->members_; }

  /// Claims `used`, which the files take already, and up to `wanted` as far as it is free. Returns the limit
  /// for this store's files: what the others leave, or what this store was granted earlier if that is more.
  std::uint64_t claim(std::uint64_t limit, std::uint64_t used, std::uint64_t wanted);

  /// Notes that the store has found `bytes` of space for sends under the result of the last `claim`.
  void offer(std::uint64_t bytes);
  /// Replaces the claim for sends that are accepted and not yet in the files. Returns false, and keeps the
  /// claim, if the others have taken so much since `offer` that they may not fit.
  bool claim_sends(std::uint64_t bytes);

  /// Adds `count` reservations, each for `limit_bytes` of the limit.
  void reserve(std::uint32_t count, std::uint64_t limit_bytes);
  /// Ends the reservations that no store has taken.
  void release_untaken();
  /// Ends this store's reservation, once its files have their blocks.
  void end_reservation();
  /// The free disk space that is reserved for other stores. **Thread** not during `end_reservation`.
  std::uint64_t withheld_bytes() const noexcept {
    return (share_->reservations_ - own_reservations_) * replica_bytes_min;
  }

 private:
  explicit Member(std::shared_ptr<DiskShare> share) noexcept : share_(std::move(share)) {
    ++share_->members_;
  }

  // With the mutex held.
  std::uint64_t others() const noexcept { return share_->claimed_ - files_ - sends_; }
  std::uint64_t others_and_reserved() const noexcept {
    return others() + share_->untaken_ * share_->reservation_bytes_;
  }
  void replace(std::uint64_t& part, std::uint64_t bytes) noexcept {
    share_->claimed_ += bytes - std::exchange(part, bytes);
  }

  const std::shared_ptr<DiskShare> share_;
  /// 1 while this store has a reservation, otherwise 0.
  std::uint32_t own_reservations_ = 0;
  /// The two parts of the claim.
  std::uint64_t files_ = 0;
  std::uint64_t sends_ = 0;
  /// The part of `files_` that the store may use whatever the others claim. It grows only into free space.
  std::uint64_t granted_ = 0;
  /// The claims of the others at the last `claim`, and that figure plus the space of the last `offer`.
  std::uint64_t others_seen_ = 0;
  std::uint64_t offer_end_ = 0;
};

}  // namespace peerq::storage
