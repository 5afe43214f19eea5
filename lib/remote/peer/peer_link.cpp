#include "remote/peer/peer_link.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <variant>

#include "peerq/port/framing.hpp"
#include "remote/forwarding.hpp"
#include "remote/frame_limits.hpp"

namespace peerq::remote {

namespace {

using std::chrono::milliseconds;

/// The bounds of the pause between dials. They are short because the leader must quickly reach a peer that
/// comes back: that peer starts an election after 300 ms without a message from the leader.
constexpr milliseconds redial_min{20};
constexpr milliseconds redial_max{1'000};
/// If this peer is rejected again and again, it may have been removed. After `refused_failures_max` failures,
/// the link dials only this often, to keep the logs short.
constexpr milliseconds refused_redial_max{10'000};
constexpr unsigned refused_failures_max = 60;
/// The first refusals, up to this number, are not logged, because the other peer may just need a moment to
/// learn of the new cluster or of this new member. Dialling this many times takes 1 to 2 s.
constexpr unsigned unlogged_refusals_max = 7;
/// A connection that lasted this long resets the count of failures.
constexpr milliseconds stable_link_time{1'000};
constexpr milliseconds ping_interval{500};
constexpr milliseconds peer_silence_max{2'000};
/// The usual dial timeout is short, so that a restored network is noticed soon. Every fourth attempt uses the
/// long timeout, to allow for slow name resolution.
constexpr milliseconds dial_timeout_short{2'000};
constexpr milliseconds dial_timeout_long{10'000};
/// The handshake gets a long timeout, because a host that has accepted the connection is up. That host may
/// have a backlog of handshakes for many shards, and a new dial would start at the end of the backlog.
constexpr milliseconds peer_handshake_timeout{10'000};
/// An election takes two round trips, so the link warns of a slow network if twice the fastest round trip
/// exceeds the election timeout. It must first have measured this many round trips.
constexpr std::uint64_t distance_pings_min = 10;
/// The election timeout that the warning advises, in round trips.
constexpr int advised_election_round_trips = 10;
/// If more than this many bytes are unsent, log entries and snapshot chunks are dropped. Flow control keeps
/// one shard below this limit, but several shards together may exceed it.
constexpr std::size_t messages_unsent_max = 16 * 1024 * 1024;
/// On a link that carries very large frames, the limit `messages_unsent_max` rises to this many times the
/// largest frame, so that a single shard still cannot exceed the limit.
constexpr std::size_t unsent_frames_max = 4;
/// Heartbeats, votes and other small messages are dropped only at a higher limit: the limit for log entries,
/// plus the largest frame, plus this allowance. Otherwise the entries of one busy shard could crowd out the
/// heartbeats of other shards, and cause elections in those shards.
constexpr std::size_t control_allowance = 1024 * 1024;
static_assert((unsent_frames_max + 1) * peer_frame_bytes_max + 2 * control_allowance <
              port::ConnectionLimits().unsent_bytes_max);
/// A batch is split into frames of about this size, so that the receiver can write one frame to disk while
/// the next is in flight.
constexpr std::size_t frame_bytes_target = 1024 * 1024;

/// Returns the approximate size of a message in a frame.
std::size_t bytes_of(const port::PeerEnvelope& message) {
  std::size_t bytes = 128;
  if (const auto* chunk = std::get_if<port::SnapshotChunk>(&message.what)) bytes += chunk->bytes.size();
  const auto* raft = std::get_if<port::PeerMessage>(&message.what);
  const auto* append = raft == nullptr ? nullptr : std::get_if<port::AppendEntries>(&raft->body);
  if (append == nullptr) return bytes;
  for (const auto& record : append->records) bytes += record.body.size() + 32;
  return bytes;
}

/// Removes the snapshot chunks and the entries. An emptied `AppendEntries` message is kept, and serves as a
/// heartbeat.
void drop_bulk(std::vector<port::PeerEnvelope>& messages) {
  std::erase_if(messages, [](const port::PeerEnvelope& message) {
    const auto* chunk = std::get_if<port::SnapshotChunk>(&message.what);
    return chunk != nullptr && !chunk->bytes.empty();
  });
  for (port::PeerEnvelope& message : messages) {
    auto* raft = std::get_if<port::PeerMessage>(&message.what);
    if (auto* append = raft == nullptr ? nullptr : std::get_if<port::AppendEntries>(&raft->body))
      append->records.clear();
  }
}

/// Returns the time of the next ping. Pings fall on multiples of their interval, so that one timer serves all
/// links.
SteadyTime ping_after(SteadyTime last) {
  constexpr std::int64_t interval = std::chrono::nanoseconds(ping_interval).count();
  return SteadyTime{(last.ns / interval + 1) * interval};
}

/// These errors all mean that the peer is down or cut off.
bool is_unreachable(errc code) {
  return code == errc::unreachable || code == errc::timeout || code == errc::closed;
}

}  // namespace

void PeerLink::send(std::vector<port::PeerEnvelope>&& words) const {
  std::shared_ptr<port::Connection> connection;
  {
    const std::lock_guard lock(mutex_);
    if (stage_ == Stage::ready) connection = connection_;
  }
  if (connection == nullptr) return;
  for (auto message = words.begin(); message != words.end();) {
    port::PeerEnvelopes frame;
    std::size_t bytes = 0;
    do {
      bytes += bytes_of(*message);
      frame.words.push_back(std::move(*message));
    } while (++message != words.end() && bytes + bytes_of(*message) <= frame_bytes_target);
    if (bytes > largest_frame_) largest_frame_ = bytes;
    const std::size_t unsent = connection->unsent_bytes();
    const std::size_t bulk_max = std::max(messages_unsent_max, unsent_frames_max * largest_frame_);
    if (unsent > bulk_max + largest_frame_ + control_allowance) return;
    if (unsent > bulk_max) drop_bulk(frame.words);
    if (!frame.words.empty()) transmit(*connection, config_.protocol->encode(std::move(frame)));
  }
}

/// Sends one frame. A failure is not returned, because it also ends the connection, which `on_end` handles.
void PeerLink::transmit(port::Connection& connection, std::span<const SharedBytes> parts) const {
  if (connection.send(parts)) queued_bytes_.fetch_add(port::size_of(parts), std::memory_order_relaxed);
}

std::optional<std::size_t> PeerLink::unsent_bytes() const {
  const std::lock_guard lock(mutex_);
  return stage_ == Stage::ready ? std::optional(connection_->unsent_bytes()) : std::nullopt;
}

SteadyTime PeerLink::poll() {
  std::uint64_t silent = 0;
  std::uint64_t ping = 0;
  SteadyTime next = SteadyTime::never();
  const SteadyTime now = config_.clock->steady();
  {
    const std::lock_guard lock(mutex_);
    if (stage_ == Stage::closed || transport_ == nullptr) return next;
    if (stage_ == Stage::waiting && dial_at_ > now) return dial_at_;
    if (stage_ == Stage::waiting) dial(now);
    // If the ping is long overdue, this process has been paused or starved, and the other peer is not to
    // blame for the silence. Send one more ping, and wait for its answer before dropping the connection.
    const bool is_late = stage_ == Stage::ready && pinged_at_ + 2 * ping_interval < now;
    if (is_late) spared_until_ = now + os::stall_time(ping_interval, progress_.round_trip());
    if (silent_at() <= now || (stage_ == Stage::ready && ping_after(pinged_at_) <= now)) sample(now);
    next = silent_at();
    if (next <= now) silent = link_id_;
    if (stage_ == Stage::ready && silent == 0) {
      if (ping_after(pinged_at_) <= now) {
        pinged_at_ = now;
        progress_.expect_answer(now);
        ping = link_id_;
      }
      next = std::min(next, ping_after(pinged_at_));
    }
  }
  if (ping != 0) send_on(ping, config_.protocol->encode(port::Ping{static_cast<std::uint64_t>(now.ns)}));
  if (silent == 0) return next;
  on_end(silent, Error(errc::timeout, "the peer is not responding"));
  return SteadyTime::never();  // `on_end` has already requested the next poll.
}

/// Passes the connection's counters to the progress monitor, which counts newly acknowledged bytes as
/// progress. The caller must hold `mutex_`.
///
/// If the transport does not report acknowledgements, the bytes that have left this process count as
/// acknowledged. Without this substitute, the monitor would wait for the number of unsent bytes to fall. That
/// may never happen, because a leader adds bytes as fast as they are sent.
void PeerLink::sample(SteadyTime now) {
  const std::uint64_t queued = queued_bytes_.load(std::memory_order_relaxed);
  LinkSample counters = LinkSample::of(*connection_);
  if (!counters.network) {
    const std::uint64_t pending = std::min<std::uint64_t>(queued, counters.unsent_bytes);
    counters.network = {.acknowledged_bytes = queued - pending, .pending_bytes = pending};
  }
  progress_.sample(counters, now);
}

/// Returns the time at which the connection is dropped unless it makes progress. The caller must hold
/// `mutex_`.
SteadyTime PeerLink::silent_at() const noexcept {
  const SteadyTime at = progress_.progress_at() + os::give_up_time(silence_max_, progress_.round_trip());
  // Limit the total time of a dial. The other side has not proved yet that it is a peer, so it must not be
  // able to keep the connection open for ever by sending bytes.
  if (stage_ == Stage::connecting) return std::min(at, dialled_at_ + os::patience_max);
  return std::max(spared_until_, at);
}

/// The caller must hold `mutex_`. This cannot deadlock, because a transport never calls the connection's
/// handler from within `Transport::dial`.
void PeerLink::dial(SteadyTime now) {
  const milliseconds usual = failures_ % 4 == 3 ? dial_timeout_long : dial_timeout_short;
  const auto timeout = std::chrono::ceil<milliseconds>(os::stall_time(usual, progress_.fastest_exchange()));
  stage_ = Stage::connecting;
  dialled_at_ = now;
  progress_.restart(now);
  silence_max_ = timeout + peer_handshake_timeout;
  DialHandler::Config handler{.link = ++link_id_,
                              .hello = {.features = feature_rival_login | feature_exclusion,
                                        .cluster = config_.authenticator->rules().cluster},
                              .identification = make_peer_identification(config_.authenticator, to_.id),
                              .clock = config_.clock,
                              .frame_bytes_max = welcome_bytes_max};
  connection_ =
      transport_->dial(to_.address, {.timeout = timeout, .handshake_timeout = peer_handshake_timeout},
                       std::make_shared<DialHandler>(weak_from_this(), std::move(handler), *config_.protocol,
                                                     *config_.entropy));
}

std::shared_ptr<port::Connection> PeerLink::connection_of(std::uint64_t id) {
  const std::lock_guard lock(mutex_);
  return id == link_id_ ? connection_ : nullptr;
}

void PeerLink::send_on(std::uint64_t id, std::span<const SharedBytes> frame) {
  if (const auto connection = connection_of(id)) transmit(*connection, frame);
}

void PeerLink::note_activity(std::uint64_t id) {
  const std::lock_guard lock(mutex_);
  if (id != link_id_) return;
  progress_.received(config_.clock->steady());
  silence_max_ = peer_silence_max;
}

/// Allows extra time for the greeting, because the other side may still have to finish the transport's
/// handshake, such as that of TLS.
void PeerLink::on_open(std::uint64_t id) {
  const std::lock_guard lock(mutex_);
  if (id != link_id_) return;
  progress_.received(config_.clock->steady());
  silence_max_ = dial_timeout_short + peer_silence_max;
  alarm_(silent_at());
}

Error PeerLink::on_greeting(std::uint64_t id, const port::Greeting&) {
  note_activity(id);
  return {};
}

Error PeerLink::on_message(std::uint64_t id, port::ProtocolMessage& message) {
  note_activity(id);
  if (const auto* pong = std::get_if<port::Pong>(&message)) {
    if (pong->has_rival) on_rival_of_peer(id);
    on_pong(id, *pong);
  }
  if (std::holds_alternative<port::Ping>(message) || std::holds_alternative<port::Pong>(message)) return {};
  return {errc::frame_invalid, "received a frame of an unexpected type"};
}

/// A rival may reach only one founder, but any member may lead, so all of them must yield (R41).
void PeerLink::on_rival_of_peer(std::uint64_t id) {
  {
    const std::lock_guard lock(mutex_);
    if (id != link_id_ || stage_ != Stage::ready) return;
  }
  if (!config_.authenticator->known().note_rival_of_member(config_.clock->steady())) return;
  log(LogLevel::error,
      "another cluster with the same key and a quorum calls that peer, so this one is not ready, and refuses "
      "sends; that peer's log says what to do");
}

/// Measures the round trip, and warns if it is too long for elections. A pong repeats the number of its ping,
/// which is the time at which the ping was sent.
void PeerLink::on_pong(std::uint64_t id, const port::Pong& pong) {
  std::unique_lock lock(mutex_);
  const SteadyTime sent_at{static_cast<std::int64_t>(pong.number)};
  if (id != link_id_ || sent_at < welcomed_at_) return;
  progress_.add_exchange(config_.clock->steady() - sent_at);
  const auto round_trip = std::chrono::floor<milliseconds>(progress_.fastest_exchange());
  const milliseconds timeout = config_.election_timeout;
  if (timeout == milliseconds(0) || 2 * round_trip <= timeout) return;
  if (progress_.exchanges() < distance_pings_min || std::exchange(has_warned_of_distance_, true)) return;
  lock.unlock();
  const auto advised = std::chrono::round<std::chrono::seconds>(advised_election_round_trips * round_trip);
  log(LogLevel::warning,
      fmt::format("a round trip takes {} ms, so elections may fail with a timeout of {} ms; set "
                  "`election_timeout` to {}s on every peer",
                  round_trip.count(), timeout.count(), std::min(advised, std::chrono::seconds(60)).count()));
}

void PeerLink::on_welcome(std::uint64_t id, port::Welcome& welcome, SteadyTime login_sent_at) {
  note_activity(id);
  bool was_down = false;
  {
    const std::lock_guard lock(mutex_);
    if (id != link_id_ || stage_ != Stage::connecting) return;
    if (!config_.authenticator->learn_from(to_.id, welcome)) return;
    stage_ = Stage::ready;
    welcomed_at_ = pinged_at_ = config_.clock->steady();
    progress_.add_exchange(welcomed_at_ - login_sent_at);
    was_down = std::exchange(logged_error_, errc::ok) != errc::ok;
    config_.authenticator->known().set_login_result(to_.id, KnownPeers::LoginResult::accepted, welcomed_at_);
    alarm_(welcomed_at_);
  }
  if (was_down) log(LogLevel::info, "connected");
}

void PeerLink::on_refusal(std::uint64_t id) {
  const std::lock_guard lock(mutex_);
  if (id == link_id_ && stage_ != Stage::ready) refused_link_ = id;
}

/// Schedules the next dial. The pause before it is random, so that peers that have lost each other do not
/// keep dialling at the same moment.
void PeerLink::on_end(std::uint64_t id, const Error& why) {
  std::shared_ptr<port::Connection> connection;
  bool is_new = false;
  bool is_removal = false;
  {
    const std::lock_guard lock(mutex_);
    if (id != link_id_ || stage_ == Stage::closed) return;
    const SteadyTime now = config_.clock->steady();
    const bool was_stable = stage_ == Stage::ready && welcomed_at_ + stable_link_time <= now;
    failures_ = was_stable ? 0 : failures_ + 1;
    const unsigned doublings = std::min(failures_ == 0 ? 0 : failures_ - 1, 6U);
    const bool is_refusal = why.code == errc::peer_rejected;
    // If the login had already succeeded, a refusal can only mean that this peer has been removed.
    is_removal = is_refusal && stage_ == Stage::ready;
    const bool is_early = is_refusal && refused_link_ == id && failures_ <= unlogged_refusals_max;
    const bool is_unwanted = is_refusal && failures_ > refused_failures_max;
    const std::chrono::nanoseconds pause =
        is_unwanted ? refused_redial_max : std::min(redial_min * (1U << doublings), redial_max);
    // After a dial that timed out, count the pause from the start of that dial. The link has already waited,
    // and the network may be back at any moment.
    const SteadyTime from = stage_ == Stage::connecting && why.code == errc::timeout ? dialled_at_ : now;
    dial_at_ = from + pause / 2 + pause / 2 * (config_.entropy->number() % 1024) / 1024;
    stage_ = Stage::waiting;
    ++link_id_;
    connection = std::move(connection_);
    config_.authenticator->known().set_login_result(
        to_.id, is_refusal ? KnownPeers::LoginResult::rejected : KnownPeers::LoginResult::none);
    const errc kind = is_unreachable(why.code) ? errc::unreachable : why.code;
    is_new = !is_early && std::exchange(logged_error_, kind) != kind;
    alarm_(dial_at_);
  }
  if (connection != nullptr) connection->cancel();
  if (!is_new) return;
  log(is_removal ? LogLevel::info : LogLevel::warning,
      fmt::format("no connection: {}{}{}", name_of(why.code), why.detail.empty() ? "" : ": ", why.detail));
}

void PeerLink::log(LogLevel level, const std::string& what) const {
  config_.observer->log(level, fmt::format("peer {} at {}: {}", to_.id.value, to_.address, what));
}

void PeerLink::dial_now() {
  const std::lock_guard lock(mutex_);
  if (stage_ != Stage::waiting) return;
  dial_at_ = config_.clock->steady();
  alarm_(dial_at_);
}

void PeerLink::close() {
  std::shared_ptr<port::Connection> connection;
  std::shared_ptr<port::Transport> transport;
  const std::lock_guard lock(mutex_);
  stage_ = Stage::closed;
  config_.authenticator->known().set_login_result(to_.id, KnownPeers::LoginResult::none);
  connection.swap(connection_);
  transport.swap(transport_);
}

}  // namespace peerq::remote
