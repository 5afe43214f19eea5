#include "http/sqs/actions/quorum_gate.hpp"

#include <thread>

namespace peerq::http::sqs {

namespace {

constexpr std::chrono::milliseconds quorum_check_interval{50};
constexpr std::chrono::seconds election_patience{3};

}  // namespace

QuorumGate::State QuorumGate::state() {
  const TimePoint now = std::chrono::steady_clock::now();
  if (now < open_until_.load()) return State::open;
  // A peer that is not ready for another reason, such as a full disk, still serves most calls.
  if (!node_.readiness().reason.starts_with("no quorum")) {
    closes_at_ = TimePoint::max();
    open_until_ = now + quorum_check_interval;
    return State::open;
  }
  TimePoint closes_at = TimePoint::max();
  if (closes_at_.compare_exchange_strong(closes_at, now + election_patience)) return State::electing;
  return now < closes_at ? State::electing : State::closed;
}

bool QuorumGate::await_election() {
  for (;; std::this_thread::sleep_for(quorum_check_interval)) {
    if (const State now = state(); now != State::electing) return now == State::open;
  }
}

}  // namespace peerq::http::sqs
