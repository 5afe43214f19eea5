// Connections: the way to a server that answers, one at a time.

#include <algorithm>
#include <utility>

#include "remote/client/client.hpp"
#include "remote/transport_for.hpp"

namespace peerq::remote {

namespace {

/// Says where it happened, unless the transport did.
Error naming(const std::string& address, Error why) {
  if (why.detail.find(address) != std::string::npos) return why;
  return {why.code, address + ": " + (why.detail.empty() ? std::string(text_of(why.code)) : why.detail)};
}

using port::LoginMethod;

constexpr auto dial_timeout = std::chrono::seconds(5);
/// Between tries when every address has failed: from the first to the second, doubled each time.
constexpr auto pause_min = std::chrono::milliseconds(50);
constexpr auto pause_max = std::chrono::seconds(5);
/// The same while nobody listens: such a dial costs the server nothing, and its return is noticed soon.
constexpr auto unreachable_pause_max = std::chrono::seconds(1);
/// Of a peer, which knows that somebody leads there.
constexpr auto peer_pause_max = std::chrono::milliseconds(250);
/// But one that is turned away more often than that, as it has left the cluster perhaps, fills logs.
constexpr std::uint32_t peer_refusals_max = 60;
/// Answers can be as large as a receive may ask for.
constexpr std::size_t answer_bytes_max = limits::receive_bytes_max + 8 * 1024 * 1024;

/// Errors that another try, or another address, is not likely to mend.
bool is_refusal(errc code) {
  return code == errc::auth_failed || code == errc::auth_required || code == errc::permission_denied ||
         code == errc::config_insecure || code == errc::version_mismatch || code == errc::peer_rejected ||
         code == errc::invalid_argument;
}

}  // namespace

/// One connection from its dial on: logs in, then passes on what comes.
class Client::Link final : public port::ConnectionHandler {
 public:
  Link(std::weak_ptr<Client> client, std::uint64_t number, const ClientConfig& config,
       std::shared_ptr<port::Clock> clock)
      : client_(std::move(client)),
        number_(number),
        identification_(config.identification),
        decoder_(config.protocol->make_decoder()),
        clock_(std::move(clock)) {
    config.entropy->fill(handshake_.hello.nonce);
    handshake_.hello.features = port::feature_guarded_calls;
  }

  void on_open() override {
    if (const auto client = client_.lock()) client->heard(number_);
    send(handshake_.hello);
  }

  void on_frame(SharedBytes frame) override {
    auto decoded = decoder_->decode(std::move(frame));
    if (!decoded) return fail(std::move(decoded).error());
    std::visit([this](auto& message) { take(message); }, *decoded->message);
    decoder_->release();
  }

  void on_writable() override {
    if (const auto client = client_.lock()) client->send_waiting();
  }

  void on_end(const Error& why) override {
    // What the server said before it closed says more than that it did.
    if (const auto client = client_.lock())
      client->ended(number_, refusal_.code == errc::ok ? why : refusal_);
  }

 private:
  void send(const port::ProtocolMessage& message) {
    if (const auto client = client_.lock()) client->send_on(number_, message);
  }
  void fail(Error error) {
    refusal_ = std::move(error);
    if (const auto client = client_.lock()) client->ended(number_, refusal_);
  }

  void take(port::Greeting& greeting) {
    if (Error error = check_version(greeting); error.code != errc::ok) return fail(std::move(error));
    handshake_.greeting = greeting;
    const auto client = client_.lock();
    const auto connection = client == nullptr ? nullptr : client->connection_of(number_);
    if (connection == nullptr) return;
    if (!client->is_expected(number_, greeting))
      return fail(Error(errc::peer_rejected, "a different server than expected answered at this address"));
    auto login = identification_->login(handshake_, connection->peer());
    if (!login) return fail(std::move(login).error());
    asked_ = clock_->steady();
    connection->allow_frames(answer_bytes_max);
    send(std::move(*login));
  }
  void take(port::Welcome& welcome) {
    const auto client = client_.lock();
    const auto connection = client == nullptr ? nullptr : client->connection_of(number_);
    if (connection == nullptr) return;
    if (Error error = identification_->check(handshake_, connection->peer(), welcome); error.code != errc::ok)
      return fail(std::move(error));
    client->welcomed(number_, welcome, asked_);
  }
  void take(port::Refusal& refusal) { fail(std::move(refusal.error)); }
  void take(port::Ping& ping) {
    if (const auto client = client_.lock()) client->heard(number_);
    send(port::Pong{.number = ping.number, .now = clock_->steady()});
  }
  void take(port::Pong& pong) {
    if (const auto client = client_.lock()) client->heard(number_, pong);
  }
  void take(port::Answer& answer) {
    if (const auto client = client_.lock()) client->answered(number_, std::move(answer));
  }
  /// What only a client says.
  template <class Other>
  void take(Other&) {
    fail(Error(errc::frame_invalid, "the other side sent a frame that a peerq server never sends"));
  }

  const std::weak_ptr<Client> client_;
  const std::uint64_t number_;
  const std::shared_ptr<const Identification> identification_;
  const std::unique_ptr<port::FrameDecoder> decoder_;
  /// The client may go while this is called.
  const std::shared_ptr<port::Clock> clock_;
  Handshake handshake_;
  SteadyTime asked_;
  Error refusal_;
};

Result<void> Client::connect(SteadyTime deadline) {
  for (const std::string& address : config_.addresses) {
    if (transport_for(config_.transports, address) == nullptr) {
      return Error(errc::invalid_argument, no_transport_text(address));
    }
  }
  if (config_.addresses.empty()) return Error(errc::invalid_argument, "no server address was given");
  {
    const std::lock_guard lock(mutex_);
    dial();
  }
  while (tried_.load(std::memory_order_acquire) == 0 && clock().steady() < deadline)
    executor().wait(tried_, 0, deadline);
  const std::lock_guard lock(mutex_);
  if (stage_ == Stage::ready) return {};
  return last_error_.code == errc::ok ? Error(errc::timeout, "no server answered in time") : last_error_;
}

/// Under the lock: a dial never calls back before it returned.
void Client::dial() {
  stage_ = Stage::connecting;
  dial_at_ = SteadyTime::never();
  heard_at_ = clock().steady();
  received_bytes_ = 0;
  place_ = config_.addresses[address_];
  link_ = ++links_;
  connection_ = dial(place_, link_);
  health_.asked(heard_at_);
  arm(std::min(silent_at(), search_at()));
}

/// Under the lock.
std::shared_ptr<port::Connection> Client::dial(const std::string& address, std::uint64_t link) {
  return transport_for(config_.transports, address)
      ->dial(address, {.timeout = dial_timeout * patience(), .observer = surroundings().observer},
             std::make_shared<Link>(weak_from_this(), link, config_, surroundings().clock));
}

std::shared_ptr<port::Connection> Client::connection_of(std::uint64_t link) const {
  const std::lock_guard lock(mutex_);
  if (link == way_.link) return way_.connection;
  return link == link_ ? connection_ : search_.connection_of(link);
}

void Client::send_on(std::uint64_t link, const port::ProtocolMessage& message) const {
  if (const auto connection = connection_of(link)) (void)connection->send(config_.protocol->encode(message));
}

void Client::welcomed(std::uint64_t link, const port::Welcome& welcome, SteadyTime asked) {
  if (opens_way(link, welcome, asked)) return send_waiting();
  if (candidate_welcomed(link, welcome, asked)) return;
  {
    const std::lock_guard lock(mutex_);
    if (link != link_ || stage_ != Stage::connecting) return;
    const SteadyTime now = clock().steady();
    server_time_ = {};  // it may be another server
    server_time_.add_sample(asked, now, welcome.now);
    begin_ready(welcome.principal, now);
  }
  end_first_connect();
  send_waiting();
}

/// Under the lock. The connection `link_` has logged in.
void Client::begin_ready(PrincipalId principal, SteadyTime now) {
  stage_ = Stage::ready;
  failures_ = 0;
  dial_at_ = SteadyTime::never();
  heard_at_ = pinged_at_ = now;
  has_logged_in_ = true;
  principal_.store(principal.value, std::memory_order_relaxed);
  health_.connected();
  arm(search_.is_running() ? now : next_ping());
}

void Client::end_first_connect() {
  tried_.store(1, std::memory_order_release);
  executor().wake(tried_);
}

void Client::heard(std::uint64_t link) {
  const std::lock_guard lock(mutex_);
  if (link != link_) return;
  heard_at_ = clock().steady();
  if (stage_ == Stage::ready) health_.reacted();
}

void Client::heard(std::uint64_t link, const port::Pong& pong) {
  if (candidate_answered(link, pong)) return;
  const std::lock_guard lock(mutex_);
  if (link != link_) return;
  heard_at_ = clock().steady();
  health_.reacted();
  health_.reported(!pong.has_no_leader, heard_at_);
  // The number of a ping is the time at which it left.
  server_time_.add_sample({static_cast<std::int64_t>(pong.number)}, heard_at_, pong.now);
  look_for_leader(pong);
  arm(search_at());
}

void Client::ended(std::uint64_t link, Error why) {
  if (loses_way(link)) return send_waiting();
  if (candidate_ended(link, is_refusal(why.code))) return;
  Done done;
  Way way;
  std::shared_ptr<port::Connection> connection;
  bool all_tried = false;
  {
    const std::lock_guard lock(mutex_);
    if (link != link_ || stage_ == Stage::closed) return;
    connection = std::move(connection_);
    std::swap(way, way_);
    link_ = ++links_;
    const bool was_ready = stage_ == Stage::ready;
    stage_ = Stage::waiting;
    // A peer whose cluster is not there yet lets nobody in.
    if (why.code == errc::closed && why.detail.empty()) why.detail = "the server closed the connection";
    if (!was_ready && why.code == errc::closed) why.code = errc::unreachable;
    last_error_ = naming(place_, std::move(why));
    if (was_ready) {
      call_again(done);
    } else {
      ++failures_;
    }
    // A connection that broke may be had again at once. A host that fell silent takes a whole dial to say so.
    // Where it went to who serves, the next is the one that it came from.
    const bool is_spent = !was_ready || last_error_.code == errc::timeout;
    if (is_spent && place_ == config_.addresses[address_])
      address_ = (address_ + 1) % config_.addresses.size();
    all_tried = failures_ >= config_.addresses.size();
    // A peer that has left its cluster says nothing of the others.
    const bool is_for_all = last_error_.code != errc::peer_rejected || config_.addresses.size() == 1;
    if (all_tried && is_refusal(last_error_.code) && is_for_all && !config_.forwards) refuse_calls(done);
    schedule_dial(was_ready, all_tried);
  }
  if (connection != nullptr) connection->cancel();
  if (all_tried) end_first_connect();
  tell_progress();
  node::complete(executor(), done);
}

/// Under the lock. The next dial starts at once while an address is untried, and then after a growing pause.
/// The pause is random, so that the clients of a restarted server do not all return together.
void Client::schedule_dial(bool was_ready, bool all_tried) {
  std::chrono::nanoseconds longest =
      last_error_.code == errc::unreachable ? unreachable_pause_max : pause_max;
  const bool is_unwanted = last_error_.code == errc::peer_rejected && failures_ > peer_refusals_max;
  if (config_.forwards && !is_unwanted) longest = peer_pause_max;
  const auto rounds = std::min<std::size_t>(failures_ / config_.addresses.size(), 8);
  std::chrono::nanoseconds pause = was_ready ? pause_min : Milliseconds(0);
  if (all_tried) pause = std::min<std::chrono::nanoseconds>(pause_min * (1U << rounds), longest);
  dial_at_ = clock().steady() + pause * (random_() % 1024) / 1024;
  arm(dial_at_);
}

void Client::redirect(std::vector<std::string> addresses) {
  Done done;
  std::shared_ptr<port::Connection> connection;
  {
    const std::lock_guard lock(mutex_);
    std::erase_if(addresses,
                  [this](const auto& one) { return transport_for(config_.transports, one) == nullptr; });
    if (stage_ == Stage::closed || addresses == config_.addresses) return;
    connection = leave(std::move(addresses), done);
    if (!config_.addresses.empty()) dial();
  }
  if (connection != nullptr) connection->cancel();
  tell_progress();
  node::complete(executor(), done);
}

std::vector<std::shared_ptr<node::Request>> Client::withdraw() {
  Done done;
  Done requests;
  std::shared_ptr<port::Connection> connection;
  {
    const std::lock_guard lock(mutex_);
    if (stage_ == Stage::closed) return requests;
    connection = leave({}, done);
    refuse_calls(requests);
    for (const auto& request : requests) {  // nobody was told
      request->may_have_happened = request->error.code == errc::outcome_unknown;
      request->error = {};
    }
    plain_.clear();
    to_number_.clear();
    session_ = {};  // its numbers are theirs now
  }
  if (connection != nullptr) connection->cancel();
  { const std::lock_guard reading(reading_); }
  tell_progress();
  node::complete(executor(), done);
  return requests;
}

/// Under the lock. Returns what is to be cancelled.
std::shared_ptr<port::Connection> Client::leave(std::vector<std::string> addresses, Done& done) {
  config_.addresses = std::move(addresses);
  address_ = 0;
  failures_ = 0;
  link_ = ++links_;
  stage_ = Stage::waiting;
  dial_at_ = SteadyTime::never();
  last_error_ = {without_server(), "no server has answered"};
  rest_until_.fill({});
  call_again(done);
  return std::move(connection_);
}

/// Under the lock, when it is time. Returns what is to be cancelled.
std::shared_ptr<port::Connection> Client::renew(SteadyTime now, Done& done) {
  if (renew_at_ > now) return nullptr;
  auto before = leave(config_.addresses, done);
  dial();
  return before;
}

/// Under the lock: what has no answer goes to the next server, in the old order.
void Client::call_again(Done& done) {
  plain_.clear();
  to_number_.clear();
  to_cancel_.clear();
  resting_.clear();
  rest_ends_at_ = renew_at_ = SteadyTime::never();
  for (auto call = calls_.begin(); call != calls_.end();) {
    Open& open = call->second;
    if (open.given_up || !may_go_again(open)) {
      if (!open.given_up) {
        open.request->error = error_of(open, open.ends_with != errc::ok ? open.ends_with : without_server());
        done.push_back(std::move(open.request));
      }
      call = forget(call);
      continue;
    }
    open.sent_before = open.sent_before || open.sent;
    open.sent = false;
    enqueue(call->first, open);
    ++call;
  }
}

/// Under the lock: nobody lets this client in. Calls that were made before are not known to have ended.
void Client::refuse_calls(Done& done) {
  for (auto& [number, open] : calls_) {
    open.request->error = error_of(open, last_error_);
    done.push_back(std::move(open.request));
  }
  calls_.clear();
  waiting_bytes_ = 0;
}

}  // namespace peerq::remote
