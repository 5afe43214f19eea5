#include "node/cluster/read_barrier.hpp"

#include <algorithm>
#include <utility>

#include "node/cluster/cluster_members.hpp"

namespace peerq::node {
namespace {

/// Whether the voters whose last report satisfies `matches` are a majority. The leader always counts as
/// matching.
template <class Matches>
bool majority_reports(const Replica& replica, PeerId leader, Matches matches) {
  std::size_t voters = 0;
  std::size_t matching = 0;
  for (const port::Server& server : replica.group->members()) {
    if (!is_voter(server)) continue;
    ++voters;
    const PeerReport* const report = replica.raft.peers.report_of(server.id);
    if (server.id == leader || (report != nullptr && matches(report->status))) ++matching;
  }
  return 2 * matching > voters;
}

}  // namespace

void ReadBarrier::raise() {
  replica_.raft.read_barrier = next(replica_.group->last());
  round_ = 0;
  has_failed_ = false;
}

bool ReadBarrier::hold(const RequestPointer& request) {
  if (replica_.may_read_for(*request) || !can_use_round() || !only_reads(*request)) return false;
  held_.push_back(request);
  gives_up_at_ = std::min({gives_up_at_, request->deadline, context_.now + 2 * context_.election_timeout});
  return true;
}

/// Whether the request can be answered now without changing the state. That includes a receive that finds no
/// message and returns at once. It excludes a long poll, which gives no answer now and so need not pass the
/// barrier.
bool ReadBarrier::only_reads(const Request& request) const {
  const auto* receive = request.as<ReceiveRequest>();
  if (receive == nullptr) {
    return is_answered_by_state(request) || asks<ReadHandover>(request) ||
           (asks<CountAvailable>(request) && request.queue != QueueId());
  }
  bool finds_nothing = replica_.queues != nullptr && receive->wait_until <= context_.now;
  receive->visit_queues([&](QueueId queue) {
    finds_nothing = finds_nothing && replica_.queues->config(queue) != nullptr &&
                    shard_.receivers.unclaimed(queue, false) == 0;
  });
  return finds_nothing;
}

/// Whether the leader can lift the barrier with a round, instead of by committing an entry. If an entry is
/// about to be proposed anyway, reads simply wait for that entry. If timers are overdue, such as the expiry
/// of a lease, reads must wait for the entry that fires the timers, or they would return outdated results.
bool ReadBarrier::can_use_round() const {
  if (has_failed_ || !replica_.serves || !replica_.takes_part() || !context_.life.is_running()) return false;
  if (!shard_.idle() || !replica_.group->takes_entries()) return false;
  if (shard_.ticker.wants_tick || shard_.ticker.due_at() <= context_.now) return false;
  return majority_reports(replica_, context_.self, [](const port::StatusReport&) { return true; });
}

bool ReadBarrier::poll_round() {
  if (context_.now >= gives_up_at_) has_failed_ = true;
  if (!can_use_round()) {
    release();
    return false;
  }
  const bool begins = round_ == 0;
  if (begins) round_ = (replica_.group->term().value << 32U) + ++rounds_begun_;
  PEERQ_ASSERT(round_ != 0);
  const auto confirms = [this](const port::StatusReport& report) { return report.round == round_; };
  if (!majority_reports(replica_, context_.self, confirms)) return begins;
  replica_.raft.read_barrier = {};
  release();
  return false;
}

SteadyTime ReadBarrier::next_deadline() const noexcept {
  const bool needs_round = !held_.empty() && round_ == 0;
  return needs_round ? context_.now : gives_up_at_;
}

void ReadBarrier::release() {
  round_ = 0;
  gives_up_at_ = SteadyTime::never();
  for (const RequestPointer& request : std::exchange(held_, {})) {
    if (request->deadline <= context_.now) {
      context_.results.finish(request, errc::timeout);
    } else {
      context_.results.hand_back(Results::Next::route, request);
    }
  }
}

}  // namespace peerq::node
