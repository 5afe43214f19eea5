#include "storage/disk/disk_share.hpp"

#include <algorithm>

namespace peerq::storage {

std::unique_ptr<DiskShare::Member> DiskShare::Member::join(std::shared_ptr<DiskShare> share,
                                                           const Demand& demand) {
  std::unique_ptr<Member> member(new Member(std::move(share)));
  const std::lock_guard lock(member->share_->mutex_);
  const std::uint64_t others = member->others();
  const bool fits =
      demand.reserves <= demand.disk_free && (demand.limit == 0 || others + demand.reserves <= demand.limit);
  if (demand.is_new && others != 0 && !fits) return nullptr;
  member->replace(member->files_, demand.reserves);
  member->granted_ = demand.reserves;
  return member;
}

DiskShare::Member::~Member() {
  --share_->members_;
  const std::lock_guard lock(share_->mutex_);
  share_->claimed_ = others();
}

std::uint64_t DiskShare::Member::claim(std::uint64_t limit, std::uint64_t used, std::uint64_t wanted) {
  const std::lock_guard lock(share_->mutex_);
  others_seen_ = others();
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
  const bool fits = others() + bytes <= offer_end_;
  if (fits || bytes < sends_) replace(sends_, bytes);
  return fits;
}

}  // namespace peerq::storage
