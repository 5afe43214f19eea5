#include "node/scheduler/strand.hpp"

#include "call/inline.hpp"
#include "node/scheduler/scheduler.hpp"
#include "peerq/base/assert.hpp"

namespace peerq::node {

Strand::Strand(StrandGroup& group, Stepper& stepper, std::optional<ShardId> shard)
    : group_(group), lanes_(group.lanes), stepper_(stepper), shard_(shard) {
  PEERQ_ASSERT(!group.has_joined());
  group.add(*this);
}

bool Strand::is_current() const noexcept {
  return stepping_on_.load(std::memory_order_relaxed) == std::this_thread::get_id() ||
         is_surrendered_.load(std::memory_order_relaxed) || !group_.has_joined();
}

void Strand::poke() { group_.scheduler.poke(*this); }

void Strand::step(Round& round) {
  PEERQ_ASSERT(stepping_on_.load(std::memory_order_relaxed) == std::thread::id());
  stepping_on_.store(std::this_thread::get_id(), std::memory_order_relaxed);
  lend_list(round);
  stepper_.step(round);
  if (!unsent_.empty()) deliver(round);
  stepping_on_.store(std::thread::id(), std::memory_order_relaxed);
  if (std::exchange(runs_again_, false)) round.add({.strand = this, .is_repeat = true});
}

PEERQ_INLINE void Strand::lend_list(Round& round) noexcept {
  if (round.lender != nullptr || !round.done.empty() || is_list_lent_.load(std::memory_order_acquire)) return;
  is_list_lent_.store(true, std::memory_order_relaxed);
  round.done.swap(spare_list_);
  round.lender = this;
}

void Strand::take_back_list(Round& round) noexcept {
  PEERQ_ASSERT(round.done.empty());
  round.lender = nullptr;
  round.done.swap(spare_list_);
  is_list_lent_.store(false, std::memory_order_release);
}

void Strand::deliver(Round& round) {
  for (auto& [to, task] : unsent_) {
    to->mailbox_.push(std::move(task));
    round.add({to});
  }
  unsent_.clear();
}

void Strand::arm(SteadyTime at) {
  if (at >= due_at_.load()) return;
  due_at_.store(at);
  group_.scheduler.arm(group_, at);
}

std::shared_ptr<void> Strand::keep_alive() const { return group_.keep_alive(); }

void Strand::end_offload() {
  PEERQ_ASSERT(offloaded_ > 0);
  --offloaded_;
  group_.scheduler.note_progress(group_);
}

}  // namespace peerq::node
