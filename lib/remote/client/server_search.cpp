#include "remote/client/server_search.hpp"

#include <algorithm>
#include <utility>

#include "peerq/base/assert.hpp"

namespace peerq::remote {

namespace {

/// The interval between the starts of two dials.
constexpr Milliseconds probe_stagger{200};
/// After a server has sent its greeting, the next dial is postponed by this time, so that this server has
/// time to accept the login before the client tries another.
constexpr Milliseconds probe_login_lead{500};
/// A dial that gets no response within this time is repeated, because the transport's own retries may be far
/// apart. If the client is a peer that forwards calls, this time doubles with each dial. Such a peer runs a
/// separate search for each shard, and the many handshakes of these searches may be what makes the server
/// slow. Repeating the handshakes quickly would make it slower still.
constexpr Milliseconds probe_dial_max{1'500};
constexpr int probe_dial_doublings_max = 2;
constexpr Milliseconds probe_login_max{6'000};
constexpr Milliseconds probe_silence_max{1'500};
constexpr Milliseconds probe_ping_interval{250};
constexpr Milliseconds probe_redial_pause{500};
constexpr Milliseconds probe_refused_pause{5'000};
/// The most that a `Slowdown` may delay a probe's ping. The delay needs a limit, because the server closes a
/// connection after a minute of silence. A client can ask the server to allow a longer silence, but a probe
/// does not ask.
constexpr Milliseconds probe_ping_delay_max{10'000};
/// The longest pause between two dials of the current server's address (see `add_current`). Below this limit,
/// the pause is an eighth of the time that the server has been without a leader.
constexpr std::chrono::nanoseconds current_redial_pause_max = std::chrono::seconds(30);

}  // namespace

void ServerSearch::start(const std::vector<std::string>& addresses, bool backs_off, SteadyTime now) {
  PEERQ_ASSERT(!is_running());
  backs_off_ = backs_off;
  for (const std::string& address : addresses) probes_.push_back({{.address = address}, now});
  dial_at_ = now;
}

void ServerSearch::add_current(const std::string& address, SteadyTime leaderless_since, SteadyTime now) {
  leaderless_since_ = leaderless_since;
  probes_.push_back({.candidate = {.address = address}, .due_at = now, .is_current = true});
}

std::vector<ClientLink> ServerSearch::stop() {
  std::vector<ClientLink> out;
  for (Probe& probe : std::exchange(probes_, {})) {
    if (probe.candidate.id != 0) out.push_back(std::move(probe.candidate));
  }
  return out;
}

ServerSearch::Actions ServerSearch::poll(SteadyTime now) {
  Actions out;
  Probe* longest_due = nullptr;
  for (Probe& probe : probes_) {
    if (probe.candidate.id != 0 && probe.due_at <= now) {
      // Recompute the timeout, because the probe's round-trip time may be known by now.
      begin_step(probe, probe.step_at, probe.step_time);
      if (probe.due_at <= now) out.cancel.push_back(disconnect(probe, now));
    }
    if (next_ping(probe) <= now) {
      begin_step(probe, now, probe_silence_max);
      out.ping.push_back(probe.candidate.id);
      probe.ping_at = SteadyTime::never();
    }
    const bool is_due = probe.candidate.id == 0 && next_dial(probe) <= now;
    if (is_due && (longest_due == nullptr || probe.due_at < longest_due->due_at)) longest_due = &probe;
  }
  if (longest_due == nullptr || now < dial_at_) return out;
  const int doublings = backs_off_ ? std::min(longest_due->dials, probe_dial_doublings_max) : 0;
  ++longest_due->dials;
  begin_step(*longest_due, now, probe_dial_max * (1 << doublings));
  if (longest_due->is_current) current_dialled_at_ = now;
  dial_at_ = now + probe_stagger;
  out.dial = &longest_due->candidate;
  return out;
}

SteadyTime ServerSearch::next_poll() const noexcept {
  SteadyTime next = SteadyTime::never();
  for (const Probe& probe : probes_) {
    const SteadyTime due = probe.candidate.id == 0 ? std::max(next_dial(probe), dial_at_) : probe.due_at;
    next = std::min({next, due, next_ping(probe)});
  }
  return next;
}

void ServerSearch::begin_step(Probe& probe, SteadyTime now, Milliseconds on_fast_network) const noexcept {
  probe.step_at = now;
  probe.step_time = on_fast_network;
  probe.due_at = now + probe.candidate.give_up_time(os::give_up_time(on_fast_network, round_trip_));
}

SteadyTime ServerSearch::next_dial(const Probe& probe) const noexcept {
  const SteadyTime due_at = probe.dials == 0 ? probe.due_at : slowdown_(probe.due_at);
  if (!probe.is_current || current_dialled_at_ < leaderless_since_) return due_at;
  const auto pause = std::min((current_dialled_at_ - leaderless_since_) / 8, current_redial_pause_max);
  return std::max(due_at, current_dialled_at_ + pause);
}

SteadyTime ServerSearch::next_ping(const Probe& probe) const noexcept {
  const bool has_declined = probe.due_at == SteadyTime::never();
  if (!has_declined) return probe.ping_at;
  return std::min(slowdown_(probe.ping_at), probe.ping_at + probe_ping_delay_max);
}

ServerSearch::Probe* ServerSearch::probe_of(std::uint64_t link) noexcept {
  const auto found = std::ranges::find(probes_, link, [](const Probe& probe) { return probe.candidate.id; });
  return found == probes_.end() ? nullptr : &*found;
}

ClientLink* ServerSearch::find(std::uint64_t link) noexcept {
  Probe* const probe = probe_of(link);
  return probe == nullptr ? nullptr : &probe->candidate;
}

void ServerSearch::greeted(std::uint64_t link, SteadyTime now) noexcept {
  begin_step(*probe_of(link), now, probe_login_max);
  dial_at_ = std::max(dial_at_, now + probe_login_lead);
}

void ServerSearch::logged_in(std::uint64_t link, SteadyTime now) noexcept {
  Probe& probe = *probe_of(link);
  probe.candidate.is_logged_in = true;
  begin_step(probe, now, probe_silence_max);
  probe.ping_at = now;
}

std::shared_ptr<port::Connection> ServerSearch::declined(std::uint64_t link, SteadyTime now) noexcept {
  Probe& probe = *probe_of(link);
  dial_at_ = std::min(dial_at_, now);
  if (probe.is_current) return disconnect(probe, now);
  probe.due_at = SteadyTime::never();  // The server owes no answer until the next ping.
  probe.ping_at = now + probe_ping_interval;
  return nullptr;
}

std::shared_ptr<port::Connection> ServerSearch::ended(std::uint64_t link, bool was_refused,
                                                      SteadyTime now) noexcept {
  dial_at_ = std::min(dial_at_, now);
  Probe& probe = *probe_of(link);
  if (probe.is_current) return disconnect(probe, now);
  return disconnect(probe, now + (was_refused ? probe_refused_pause : probe_redial_pause));
}

std::shared_ptr<port::Connection> ServerSearch::disconnect(Probe& probe, SteadyTime dial_at) noexcept {
  auto connection = std::move(probe.candidate.connection);
  probe = {.candidate = {.address = std::move(probe.candidate.address)},
           .due_at = dial_at,
           .dials = probe.dials,
           .is_current = probe.is_current};
  return connection;
}

}  // namespace peerq::remote
