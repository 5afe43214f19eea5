#include "remote/client/leader_locator.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

#include "remote/transport_for.hpp"

namespace peerq::remote {

namespace {

/// The time allowed from the dial until the leader accepts the login.
constexpr auto leader_login_max = std::chrono::seconds(10);
/// The longest time for which new calls are held back while the client waits for the answers to the calls in
/// flight.
constexpr auto drain_max = std::chrono::seconds(1);
/// Between two attempts to move its connection to the leader, the client pauses for a random time, from
/// this value to twice this value. The pause is long, so that the client does not chase a leader that changes
/// often, or keep dialling a leader that it cannot reach.
constexpr std::chrono::nanoseconds move_pause_min = std::chrono::seconds(30);
/// How many times the pause between moves may double. It doubles each time that the leader is found at none
/// of the addresses, as happens behind a load balancer.
constexpr int move_pause_doublings_max = 5;

}  // namespace

bool LeaderLocator::on_pong(const port::Pong& pong, const CallTable& calls,
                            const std::vector<std::string>& addresses, const std::string& current,
                            SteadyTime now) {
  const PeerId leader = pong.leader ? pong.leader->id : PeerId();
  const bool is_confirmed = std::exchange(last_named_, leader) == leader && leader != PeerId();
  const std::uint64_t first_recent = std::exchange(first_call_after_pong_, calls.next_number());
  if (!is_confirmed || link_.id != 0 || now < paused_until_) return false;
  const auto is_slow = [first_recent](const PendingCall& call) {
    return call.number < first_recent && call.sent && !call.is_long_poll();
  };
  if (calls.any_of(is_slow)) return false;
  link_.address = choose_address(pong.leader->address, addresses, current);
  if (link_.address.empty()) {
    pause(now);
    failed_rounds_ = std::min(failed_rounds_ + 1, move_pause_doublings_max);
    return false;
  }
  leader_ = leader;
  dialled_at_ = now;
  deadline_ = now + leader_login_max;
  return true;
}

/// Returns the address at which to look for the leader, or an empty string if no address is left to try.
///
/// `advertised` is the address at which the other peers reach the leader, and `addresses` is the client's
/// configured list. If `advertised` is not in the list, the list is tried first, because it may hold the
/// leader under another name. `advertised` is used only if its scheme, such as `tls://`, occurs in the list.
/// Another scheme may be less secure, or may work only on the leader's machine.
std::string LeaderLocator::choose_address(const std::string& advertised,
                                          const std::vector<std::string>& addresses,
                                          const std::string& current) const {
  const auto is_untried = [&](const std::string& one) {
    return one != current && !failed_addresses_.contains(one);
  };
  if (!std::ranges::contains(addresses, advertised)) {
    const auto next = std::ranges::find_if(addresses, is_untried);
    if (next != addresses.end()) return *next;
  }
  const auto has_scheme = [&](const std::string& one) { return scheme_of(one) == scheme_of(advertised); };
  const bool is_usable = is_untried(advertised) && std::ranges::any_of(addresses, has_scheme);
  return is_usable ? advertised : std::string();
}

void LeaderLocator::logged_in(bool is_same_user, SteadyTime now) noexcept {
  link_.is_logged_in = is_same_user;
  dialled_at_.reset();
  deadline_ = is_same_user ? now + os::stall_time(drain_max, round_trip_of(link_.connection.get())) : now;
}

std::optional<ClientLink> LeaderLocator::poll(const CallTable& calls, SteadyTime now) {
  if (link_.id == 0) return std::nullopt;
  const bool moves = link_.is_logged_in && !calls.any_of([](const PendingCall& call) { return call.sent; });
  if (deadline_ <= now && dialled_at_) deadline_ = *dialled_at_ + link_.give_up_time(leader_login_max);
  if (!moves && deadline_ > now) return std::nullopt;
  if (link_.is_logged_in) {
    failed_rounds_ = 0;
    pause(now);
  } else {
    failed_addresses_.insert(link_.address);
  }
  link_.is_logged_in = moves;
  return take_link();
}

std::shared_ptr<port::Connection> LeaderLocator::fail() {
  failed_addresses_.insert(link_.address);
  return cancel();
}

ClientLink LeaderLocator::take_link() noexcept {
  deadline_ = SteadyTime::never();
  return std::exchange(link_, {});
}

void LeaderLocator::pause(SteadyTime now) {
  failed_addresses_.clear();
  const auto shortest = move_pause_min * (1 << failed_rounds_);
  paused_until_ = now + shortest + shortest * (random_() % 1024) / 1024;
}

}  // namespace peerq::remote
