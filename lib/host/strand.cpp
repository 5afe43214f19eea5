#include "host/strand.hpp"

#include "host/scheduler.hpp"

namespace peerq::node {

Strand::Strand(Scheduler& scheduler, Stepper& stepper, std::optional<ShardId> shard)
    : scheduler_(scheduler), executor_(scheduler.executor()), stepper_(stepper) {
  scheduler.add(*this, shard);
}

void Strand::poke() { scheduler_.poke(*this); }

void Strand::step(Round& round) {
  stepper_.step(round);
  deliver(round);
  if (std::exchange(runs_again_, false)) round.add({.strand = this, .is_repeat = true});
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
  scheduler_.arm(at);
}

std::shared_ptr<void> Strand::keep_alive() const { return scheduler_.keep_alive(); }

void Strand::end_offload() {
  --offloaded_;
  scheduler_.note_progress();
}

}  // namespace peerq::node
