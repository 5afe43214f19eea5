#include "adapters/storage/disk/disk_share.hpp"

#include <algorithm>

namespace peerq::storage {

std::unique_ptr<DiskShare::Member> DiskShare::Member::join(std::shared_ptr<DiskShare> share,
                                                           const Demand& demand) {
  std::unique_ptr<Member> member(new Member(std::move(share)));
  const std::lock_guard lock(member->share_->mutex_);
  const std::uint64_t others = member->others();
  const bool has_reservation = demand.is_new && member->share_->untaken_ > 0;
  // The others can claim more than they were left, because a pending send that has its blocks counts twice.
  const bool is_covered = has_reservation && demand.reserves <= member->share_->reservation_bytes_;
  const bool is_within_limit = demand.limit == 0 || is_covered || others + demand.reserves <= demand.limit;
  const bool fits = demand.reserves <= demand.disk_free && is_within_limit;
  if (demand.is_new && others != 0 && !fits) return nullptr;
  if (has_reservation) {
    --member->share_->untaken_;
    member->own_reservations_ = 1;
  }
  member->replace(member->files_, demand.reserves);
  member->granted_ = demand.reserves;
  return member;
}

DiskShare::Member::~Member() {
  --share_->members_;
  end_reservation();
  const std::lock_guard lock(share_->mutex_);
  share_->claimed_ = others();
}

std::uint64_t DiskShare::Member::claim(std::uint64_t limit, std::uint64_t used, std::uint64_t wanted) {
  const std::lock_guard lock(share_->mutex_);
  others_seen_ = others_and_reserved();
  const std::uint64_t left = limit - std::min(limit, others_seen_);
  granted_ = std::min({std::max(used, wanted), std::max(granted_, left), limit});
  replace(files_, std::max(used, granted_));
  return std::max(left, granted_);
}

void DiskShare::Member::offer(std::uint64_t bytes) {
  const std::lock_guard lock(share_->mutex_);
  offer_end_ = others_seen_ + bytes;
}

bool DiskShare::Member::claim_sends(std::uint64_t bytes) {
  const std::lock_guard lock(share_->mutex_);
  const bool fits = others_and_reserved() + bytes <= offer_end_;
  if (fits || bytes < sends_) replace(sends_, bytes);
  return fits;
}

void DiskShare::Member::reserve(std::uint32_t count, std::uint64_t limit_bytes) {
  const std::lock_guard lock(share_->mutex_);
  share_->reservations_ += count;
  share_->untaken_ += count;
  share_->reservation_bytes_ = limit_bytes;
}

void DiskShare::Member::release_untaken() {
  const std::lock_guard lock(share_->mutex_);
  share_->reservations_ -= std::exchange(share_->untaken_, 0);
}

void DiskShare::Member::end_reservation() {
  const std::lock_guard lock(share_->mutex_);
  share_->reservations_ -= std::exchange(own_reservations_, 0);
}

}  // namespace peerq::storage
