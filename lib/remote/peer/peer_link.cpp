#include "remote/peer/peer_link.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "remote/peer/peer_inbox.hpp"

namespace peerq::remote {

namespace {

using std::chrono::milliseconds;

/// An election begins when a leader was not heard for 300 ms: who comes back must be met soon.
constexpr milliseconds redial_min{20};
constexpr milliseconds redial_max{1'000};
/// Who is turned away again and again, as it has left the cluster perhaps, fills logs.
constexpr milliseconds refused_redial_max{10'000};
constexpr unsigned refused_failures_max = 60;
/// Who stayed for so long was let in in earnest.
constexpr milliseconds stable_link_time{1'000};
constexpr milliseconds ask_interval{500};
constexpr milliseconds peer_silence_max{2'000};
/// Short, so that a network that comes back is noticed; every fourth try has time for a slow server of names.
constexpr milliseconds dial_timeout_short{2'000};
constexpr milliseconds dial_timeout_long{10'000};
/// With more than this unsent, messages are dropped. Flow control of entries and snapshots stays below it.
constexpr std::size_t words_unsent_max = 16 * 1024 * 1024;
/// The limit is higher on a link that carries very large frames, so that flow control stays below it there
/// too.
constexpr std::size_t unsent_frames_max = 4;
static_assert((unsent_frames_max + 1) * peer_frame_bytes_max < port::ConnectionLimits().unsent_bytes_max);
/// A batch is split into frames of about this size: the receiver writes one while the next is on its way.
constexpr std::size_t frame_bytes_aim = 1024 * 1024;
/// Of a welcome, with everybody who is in the cluster.
constexpr std::size_t welcome_bytes_max = 1024 * 1024;

/// What a word adds to its frame, roughly.
std::size_t bytes_of(const port::PeerWord& word) {
  std::size_t bytes = 128;
  if (const auto* chunk = std::get_if<port::StateChunk>(&word.what)) bytes += chunk->bytes.size();
  const auto* message = std::get_if<port::PeerMessage>(&word.what);
  const auto* append = message == nullptr ? nullptr : std::get_if<port::AppendEntries>(&message->body);
  if (append == nullptr) return bytes;
  for (const auto& record : append->records) bytes += record.body.size() + 32;
  return bytes;
}

/// Whether it is not there, in whatever way that shows.
bool is_away(errc code) { return code == errc::unreachable || code == errc::timeout || code == errc::closed; }

}  // namespace

/// One connection from its dial on.
class PeerLink::Talk final : public port::ConnectionHandler {
 public:
  Talk(std::weak_ptr<PeerLink> link, std::uint64_t number, const PeerLinkParts& parts, PeerId to)
      : link_(std::move(link)),
        number_(number),
        to_(to),
        authenticator_(parts.authenticator),
        decoder_(parts.protocol->make_decoder()),
        clock_(parts.clock) {
    handshake_.hello.cluster = authenticator_->rules().cluster;
    parts.entropy->fill(handshake_.hello.nonce);
  }

  void on_open() override {
    if (const auto link = link_.lock()) link->say(number_, handshake_.hello);
  }
  void on_frame(SharedBytes frame) override {
    const auto link = link_.lock();
    const auto connection = link == nullptr ? nullptr : link->connection_of(number_);
    if (connection == nullptr) return;
    link->heard(number_);
    auto decoded = decoder_->decode(std::move(frame));
    const auto take = [&](auto& message) { return this->take(*link, *connection, message); };
    Error error = decoded ? std::visit(take, *decoded->message) : std::move(decoded).error();
    decoder_->release();
    if (error.code != errc::ok) link->ended(number_, error);
  }
  void on_end(const Error& why) override {
    if (const auto link = link_.lock()) link->ended(number_, why);
  }

 private:
  // Not ok: the connection is given up for it.
  Error take(PeerLink& link, port::Connection& connection, port::Greeting& greeting) {
    if (Error error = check_version(greeting); error.code != errc::ok) return error;
    handshake_.greeting = greeting;
    auto login = authenticator_->login(handshake_, connection.peer(), to_);
    if (!login) return std::move(login).error();
    connection.allow_frames(welcome_bytes_max);
    link.say(number_, std::move(*login));
    return {};
  }
  Error take(PeerLink& link, port::Connection& connection, port::Welcome& welcome) {
    Error error = authenticator_->check(handshake_, connection.peer(), welcome);
    if (error.code == errc::ok) link.welcomed(number_, welcome);
    return error;
  }
  Error take(PeerLink&, port::Connection&, port::Refusal& refusal) { return std::move(refusal.error); }
  Error take(PeerLink& link, port::Connection&, port::Ping& ping) {
    link.say(number_, port::Pong{.number = ping.number, .now = clock_->steady()});
    return {};
  }
  /// It was heard, which is all.
  Error take(PeerLink&, port::Connection&, port::Pong&) { return {}; }
  template <class Other>
  Error take(PeerLink&, port::Connection&, Other&) {
    return {errc::frame_invalid, "received a frame of an unexpected type"};
  }

  const std::weak_ptr<PeerLink> link_;
  const std::uint64_t number_;
  const PeerId to_;
  const std::shared_ptr<const PeerAuthenticator> authenticator_;
  const std::unique_ptr<port::FrameDecoder> decoder_;
  const std::shared_ptr<port::Clock> clock_;
  Handshake handshake_;
};

void PeerLink::send(std::vector<port::PeerWord>&& words) const {
  std::shared_ptr<port::Connection> connection;
  {
    const std::lock_guard lock(mutex_);
    if (stage_ == Stage::ready) connection = connection_;
  }
  if (connection == nullptr) return;
  for (auto word = words.begin(); word != words.end();) {
    port::PeerWords frame;
    std::size_t bytes = 0;
    do {
      bytes += bytes_of(*word);
      frame.words.push_back(std::move(*word));
    } while (++word != words.end() && bytes + bytes_of(*word) <= frame_bytes_aim);
    if (bytes > largest_frame_) largest_frame_ = bytes;
    if (connection->unsent_bytes() > std::max(words_unsent_max, unsent_frames_max * largest_frame_)) return;
    transmit(*connection, std::move(frame));
  }
}

/// A failure is reported by the end of the connection.
void PeerLink::transmit(port::Connection& connection, const port::ProtocolMessage& message) const {
  const auto parts = parts_.protocol->encode(message);
  std::size_t bytes = 0;
  for (const SharedBytes& part : parts) bytes += part.size();
  if (connection.send(parts)) queued_bytes_.fetch_add(bytes, std::memory_order_relaxed);
}

std::optional<std::size_t> PeerLink::unsent_bytes() const {
  const std::lock_guard lock(mutex_);
  return stage_ == Stage::ready ? std::optional(connection_->unsent_bytes()) : std::nullopt;
}

SteadyTime PeerLink::look() {
  std::uint64_t silent = 0;
  std::uint64_t ping = 0;
  SteadyTime next = SteadyTime::never();
  const SteadyTime now = parts_.clock->steady();
  {
    const std::lock_guard lock(mutex_);
    if (stage_ == Stage::closed || transport_ == nullptr) return next;
    if (stage_ == Stage::waiting && dial_at_ > now) return dial_at_;
    if (stage_ == Stage::waiting) dial(now);
    // Who comes late itself asks before it gives the other side up.
    const bool is_late = stage_ == Stage::ready && pinged_at_ + 2 * ask_interval < now;
    if (is_late) silent_at_ = std::max(silent_at_, now + ask_interval);
    if (stage_ == Stage::ready && pinged_at_ + ask_interval <= now) check_backlog();
    next = silent_at_;
    if (silent_at_ <= now) silent = talk_;
    if (stage_ == Stage::ready && silent == 0) {
      if (pinged_at_ + ask_interval <= now) {
        pinged_at_ = now;
        ping = talk_;
      }
      next = std::min(next, pinged_at_ + ask_interval);
    }
  }
  if (ping != 0) say(ping, port::Ping{static_cast<std::uint64_t>(now.ns)});
  if (silent == 0) return next;
  ended(silent, Error(errc::timeout, "the peer is not responding"));
  return SteadyTime::never();  // the alarm is set
}

/// Pings wait behind a backlog, so their answers are late. A backlog only moves while the other side
/// acknowledges bytes, which therefore counts as an answer. Called under the lock, before each ping.
void PeerLink::check_backlog() {
  const std::uint64_t queued = queued_bytes_.load(std::memory_order_relaxed);
  const std::size_t unsent = connection_->unsent_bytes();
  const std::uint64_t gone = queued - std::min<std::uint64_t>(queued, unsent);
  if (backlog_from_ && gone > *backlog_from_)
    silent_at_ = std::max(silent_at_, pinged_at_ + peer_silence_max);
  backlog_from_ = unsent > 0 ? std::optional(gone) : std::nullopt;
}

/// Under the lock: a dial never calls back before it returned.
void PeerLink::dial(SteadyTime now) {
  const milliseconds timeout = failures_ % 4 == 3 ? dial_timeout_long : dial_timeout_short;
  stage_ = Stage::connecting;
  dialled_at_ = now;
  backlog_from_.reset();
  silent_at_ = now + timeout + peer_silence_max;
  auto talk = std::make_shared<Talk>(weak_from_this(), ++talk_, parts_, to_.id);
  connection_ = transport_->dial(to_.address, {.timeout = timeout}, std::move(talk));
}

std::shared_ptr<port::Connection> PeerLink::connection_of(std::uint64_t talk) const {
  const std::lock_guard lock(mutex_);
  return talk == talk_ ? connection_ : nullptr;
}

void PeerLink::say(std::uint64_t talk, const port::ProtocolMessage& message) const {
  if (const auto connection = connection_of(talk)) transmit(*connection, message);
}

void PeerLink::heard(std::uint64_t talk) {
  const std::lock_guard lock(mutex_);
  if (talk == talk_) silent_at_ = parts_.clock->steady() + peer_silence_max;
}

void PeerLink::welcomed(std::uint64_t talk, port::Welcome& welcome) {
  bool was_away = false;
  {
    const std::lock_guard lock(mutex_);
    if (talk != talk_ || stage_ != Stage::connecting) return;
    stage_ = Stage::ready;
    welcomed_at_ = pinged_at_ = parts_.clock->steady();
    was_away = std::exchange(told_, errc::ok) != errc::ok;
    KnownPeers& known = parts_.authenticator->known();
    known.answered(to_.id, KnownPeers::Answer::lets_in);
    // There may be somebody whom this peer has not known yet.
    known.hear(to_.id, std::move(welcome.peers), welcome.peers_as_of);
    alarm_(welcomed_at_);
  }
  if (was_away) tell(LogLevel::info, "connected");
}

/// Chance in the pause keeps peers that lost each other from meeting in the same moment again and again.
void PeerLink::ended(std::uint64_t talk, const Error& why) {
  std::shared_ptr<port::Connection> connection;
  bool is_new = false;
  {
    const std::lock_guard lock(mutex_);
    if (talk != talk_ || stage_ == Stage::closed) return;
    const SteadyTime now = parts_.clock->steady();
    const bool has_stayed = stage_ == Stage::ready && welcomed_at_ + stable_link_time <= now;
    failures_ = has_stayed ? 0 : failures_ + 1;
    const unsigned doublings = std::min(failures_ == 0 ? 0 : failures_ - 1, 6U);
    const bool is_refusal = why.code == errc::peer_rejected;
    const bool is_unwanted = is_refusal && failures_ > refused_failures_max;
    const std::chrono::nanoseconds pause =
        is_unwanted ? refused_redial_max : std::min(redial_min * (1U << doublings), redial_max);
    // A dial that timed out has waited already, and the network may be back at any moment.
    const SteadyTime from = stage_ == Stage::connecting && why.code == errc::timeout ? dialled_at_ : now;
    dial_at_ = from + pause / 2 + pause / 2 * (parts_.entropy->number() % 1024) / 1024;
    stage_ = Stage::waiting;
    ++talk_;
    connection = std::move(connection_);
    parts_.authenticator->known().answered(
        to_.id, is_refusal ? KnownPeers::Answer::refuses : KnownPeers::Answer::none);
    const errc kind = is_away(why.code) ? errc::unreachable : why.code;
    is_new = std::exchange(told_, kind) != kind;
    alarm_(dial_at_);
  }
  if (connection != nullptr) connection->cancel();
  if (!is_new) return;
  tell(LogLevel::warning,
       fmt::format("no connection: {}{}{}", name_of(why.code), why.detail.empty() ? "" : ": ", why.detail));
}

void PeerLink::tell(LogLevel level, const std::string& what) const {
  parts_.observer->log(level, fmt::format("peer {} at {}: {}", to_.id.value, to_.address, what));
}

void PeerLink::try_now() {
  const std::lock_guard lock(mutex_);
  if (stage_ != Stage::waiting) return;
  dial_at_ = parts_.clock->steady();
  alarm_(dial_at_);
}

void PeerLink::close() {
  std::shared_ptr<port::Connection> connection;
  std::shared_ptr<port::Transport> transport;
  const std::lock_guard lock(mutex_);
  stage_ = Stage::closed;
  parts_.authenticator->known().answered(to_.id, KnownPeers::Answer::none);
  connection.swap(connection_);
  transport.swap(transport_);
}

}  // namespace peerq::remote
