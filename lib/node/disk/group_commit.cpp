#include "node/disk/group_commit.hpp"

#include <chrono>

namespace peerq::node {
namespace {

constexpr auto commit_retry = std::chrono::milliseconds(100);
/// Each retry halves the batch, so a few of them may still find room for a write that frees more.
constexpr int closing_failures_max = 10;

}  // namespace

bool GroupCommit::take_outcome() {
  Context& context = services_.context;
  auto outcome = services_.writer.take_outcome();
  if (!outcome) return false;
  services_.strand.note_progress();
  if (!outcome->result && outcome->result.error() != errc::storage_full) {
    shards_.fail_node("log", outcome->result.error());
    return false;
  }
  if (!outcome->result) {
    services_.writer.requeue(std::move(*outcome), context.now + commit_retry);
    failures_while_closing_ = context.is_closing() ? failures_while_closing_ + 1 : 0;
    services_.storage.note_full();
    return false;
  }
  failures_while_closing_ = 0;
  context.observer->counter("log.commits", 1);
  context.observer->counter("log.bytes", LogWriter::bytes_of(outcome->writes));
  for (auto write = outcome->writes.begin() + outcome->trims; write != outcome->writes.end(); ++write)
    shards_[write->shard].replica.persisted(*write);
  return true;
}

void GroupCommit::poll() {
  if (services_.context.now < next_deadline()) return;
  services_.writer.start(services_.context.now);
  services_.strand.commit_after_step();
}

SteadyTime GroupCommit::next_deadline() const {
  const Context& context = services_.context;
  const LogWriter& writer = services_.writer;
  const bool is_over =
      context.abandoned || context.has_failed() || context.closed.load(std::memory_order_relaxed);
  return writer.idle() && writer.has_work() && !is_over ? writer.due_at() : SteadyTime::never();
}

bool GroupCommit::is_hopeless() const noexcept { return failures_while_closing_ >= closing_failures_max; }

}  // namespace peerq::node
