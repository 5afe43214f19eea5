#include "remote/peer/founder_calls.hpp"

#include <algorithm>
#include <utility>

#include "remote/forwarding.hpp"
#include "remote/transport_for.hpp"

namespace peerq::remote {

namespace {

/// It must be at most half of the time for which founders listen (`former_peer_pause` in bootstrap.cpp).
constexpr Milliseconds founder_call_interval{1'000};
/// As for a `PeerLink`, every fourth dial gets the long timeout, to allow for slow name resolution. The
/// handshake always gets it.
constexpr Milliseconds founder_dial_timeout{2'000};
constexpr Milliseconds founder_dial_timeout_long{10'000};
constexpr Milliseconds founders_save_pause{10'000};

/// Adds the caller's lineage and address to the login of a rival.
class CallerIdentification final : public Identification {
 public:
  CallerIdentification(std::shared_ptr<const Identification> rival, const FounderCallsConfig& caller)
      : rival_(std::move(rival)), lineage_(caller.lineage), address_(caller.address) {}

  Result<port::Login> login(const Handshake& handshake, const port::PeerIdentity& server) const override {
    auto login = rival_->login(handshake, server);
    if (!login) return login;
    login->user = lineage_;
    login->joining_address = address_;
    return login;
  }
  Error check(const Handshake& handshake, const port::PeerIdentity& server,
              const port::Welcome& welcome) const override {
    return rival_->check(handshake, server, welcome);
  }

 private:
  const std::shared_ptr<const Identification> rival_;
  const std::string lineage_;
  const std::string address_;
};

}  // namespace

SteadyTime FounderCalls::poll(port::Executor& executor) {
  const KnownPeers& known = link_.authenticator->known();
  const auto addresses = known.founders();
  const auto members = known.all();
  const SteadyTime now = link_.clock->steady();
  SteadyTime next = SteadyTime::never();
  std::unique_lock lock(mutex_);
  if (transports_.empty() || known.is_excluded()) return next;
  while (founders_.size() < addresses.size()) founders_.push_back({addresses[founders_.size()]});
  for (Founder& founder : founders_) next = std::min(next, poll_founder(founder, members, now));
  if (saved_count_ >= founders_.size()) return next;
  if (now < save_at_) return std::min(next, save_at_);
  save_at_ = SteadyTime::never();
  lock.unlock();
  executor.post(port::Lane::helper, [weak = weak_from_this()] {
    if (const auto self = weak.lock()) self->save();
  });
  return next;
}

/// The caller must hold `mutex_`. That is safe, because a transport never calls a handler from within `dial`
/// or the release of a connection.
SteadyTime FounderCalls::poll_founder(Founder& founder, const std::vector<port::Server>& members,
                                      SteadyTime now) {
  if (founder.call != 0 && now < founder.give_up_at) return founder.give_up_at;
  founder.call = 0;
  const auto transport = transport_for(transports_, founder.address);
  bool is_needed = transport != nullptr && founder.address != config_.address;
  PeerId expected;
  for (const port::Server& member : members) {
    if (member.address != founder.address) continue;
    expected = member.id;
    if (link_.authenticator->known().is_connected(member.id)) is_needed = false;
  }
  if (!is_needed) {
    founder.call_at = SteadyTime::never();
    return founder.call_at;
  }
  // The link to a member gets a head start. Until it connects, its own dials hold an empty founder back.
  if (founder.call_at == SteadyTime::never())
    founder.call_at = expected == PeerId() ? now : now + founder_call_interval;
  if (now < founder.call_at) return founder.call_at;
  dial(founder, *transport, expected, now);
  return founder.give_up_at;
}

void FounderCalls::dial(Founder& founder, port::Transport& transport, PeerId expected, SteadyTime now) {
  const PeerRules& rules = link_.authenticator->rules();
  std::uint64_t features = feature_rival_login | feature_founder_call;
  if (link_.authenticator->known().reaches_majority(rules.self)) features |= feature_has_quorum;
  const Milliseconds timeout =
      ++founder.call_count % 4 == 0 ? founder_dial_timeout_long : founder_dial_timeout;
  founder.call = ++last_call_;
  founder.call_at = now + founder_call_interval;
  founder.give_up_at = now + timeout + founder_dial_timeout_long;
  DialHandler::Config handler{.link = founder.call,
                              .hello = {.features = features, .cluster = rules.cluster},
                              .identification = std::make_shared<CallerIdentification>(
                                  make_peer_identification(link_.authenticator, expected), config_),
                              .clock = link_.clock,
                              .frame_bytes_max = port::handshake_size_max};
  founder.connection = transport.dial(
      founder.address, {.timeout = timeout, .handshake_timeout = founder_dial_timeout_long},
      std::make_shared<DialHandler>(weak_from_this(), std::move(handler), *link_.protocol, *link_.entropy));
}

void FounderCalls::save() {
  const auto addresses = link_.authenticator->known().founders();
  const Error error = config_.save(addresses).error();
  const bool has_failed = error != errc::ok;
  const SteadyTime now = link_.clock->steady();
  std::unique_lock lock(mutex_);
  if (!has_failed) saved_count_ = addresses.size();
  save_at_ = has_failed ? now + founders_save_pause : now;
  alarm_(save_at_);
  if (std::exchange(has_save_failed_, has_failed) || !has_failed) return;
  lock.unlock();
  link_.observer->log(LogLevel::warning,
                      "cannot record the cluster's founders, and will keep trying: " + error.text());
}

std::shared_ptr<port::Connection> FounderCalls::connection_of(std::uint64_t link) {
  const std::lock_guard lock(mutex_);
  const auto found = std::ranges::find(founders_, link, &Founder::call);
  return found == founders_.end() ? nullptr : found->connection;
}

/// Hangs up if the founder is in this cluster, because a `PeerLink` then deals with it.
Error FounderCalls::on_greeting(std::uint64_t, const port::Greeting& greeting) {
  return greeting.cluster == link_.authenticator->rules().cluster ? Error(errc::closed) : Error();
}

void FounderCalls::on_welcome(std::uint64_t link, port::Welcome&, SteadyTime) {
  on_end(link, errc::frame_invalid);
}

Error FounderCalls::on_message(std::uint64_t, port::ProtocolMessage&) { return errc::frame_invalid; }

/// Nothing is logged, because usually no server runs at the address.
void FounderCalls::on_end(std::uint64_t link, const Error&) {
  std::unique_lock lock(mutex_);
  const auto found = std::ranges::find(founders_, link, &Founder::call);
  if (found == founders_.end()) return;
  found->call = 0;
  alarm_(found->call_at);
  const auto connection = found->connection;
  lock.unlock();
  connection->close();
}

void FounderCalls::close() {
  std::vector<std::shared_ptr<port::Transport>> transports;
  std::vector<Founder> abandoned;
  const std::lock_guard lock(mutex_);
  transports.swap(transports_);
  abandoned.swap(founders_);
}

}  // namespace peerq::remote
