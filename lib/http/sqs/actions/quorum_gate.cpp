#include "http/sqs/actions/quorum_gate.hpp"

#include <optional>
#include <thread>

namespace peerq::http::sqs {

namespace {

constexpr std::chrono::milliseconds quorum_check_interval{50};
constexpr std::chrono::seconds election_patience{3};
/// The gate also times an outage itself, because a learner goes on naming its lost leader. Only calls make it
/// check, and in a longer pause the quorum may have come back and been lost again.
constexpr std::chrono::seconds unobserved_outage_max{1};

}  // namespace

QuorumGate::State QuorumGate::state(TimePoint now) {
  if (now < open_until_.load()) return State::open;
  // A peer that is not ready only for another reason, such as a full disk, still serves most calls.
  const std::optional<Milliseconds> outage = readiness_().without_quorum;
  const std::lock_guard lock(mutex_);
  if (!outage) {
    same_outage_until_ = TimePoint::min();
    open_until_ = now + quorum_check_interval;
    return State::open;
  }
  if (now >= same_outage_until_) closes_at_ = now + election_patience;
  same_outage_until_ = now + unobserved_outage_max;
  return now < closes_at_ && *outage < election_patience ? State::electing : State::closed;
}

bool QuorumGate::await_election() {
  for (;; std::this_thread::sleep_for(quorum_check_interval)) {
    if (const State now = state(); now != State::electing) return now == State::open;
  }
}

}  // namespace peerq::http::sqs
