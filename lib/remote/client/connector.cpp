#include "remote/client/connector.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

#include "os/url.hpp"
#include "peerq/base/assert.hpp"

namespace peerq::remote {

namespace {

constexpr auto dial_timeout = std::chrono::seconds(5);
/// The bounds of the pause after a round in which every address failed. The pause doubles with each such
/// round.
constexpr auto pause_min = std::chrono::milliseconds(50);
constexpr auto pause_max = std::chrono::seconds(5);
/// The longest pause while nothing listens at the address. A dial then costs the server nothing, and a short
/// pause lets the client notice soon that the server is back.
constexpr auto unreachable_pause_max = std::chrono::seconds(1);
/// The longest pause for a forwarding peer that could not reach the server. It is short, because the peer
/// expects the leader at that address, and has calls to forward there.
constexpr auto peer_pause_max = std::chrono::milliseconds(250);
/// The longest pause for a forwarding peer that reaches the server but cannot log in. It is longer than
/// `peer_pause_max`, because each such dial costs a handshake. This is also the longest pause for any client
/// whose connections keep ending soon after the login.
constexpr auto dropped_pause_max = std::chrono::seconds(1);
/// The longest pause for the client of a shared directory, which redials while it waits for another process
/// to become the host. Its pause grows by only a millisecond with each failure, so that it finds the new host
/// with little delay.
constexpr auto local_pause_max = std::chrono::milliseconds(250);
/// If more than this many attempts in a row have failed and the server rejects this peer, the peer may have
/// been removed from the cluster. It then dials less often, so that it does not flood the logs.
constexpr std::uint32_t peer_refusals_max = 60;
/// A name with one record may lead to a load balancer. If a removed peer answers there, the name is dialled
/// again this often before the attempt counts as failed.
constexpr std::size_t balancer_retries = 3;

/// Adds the address to the error, unless the transport has done so.
Error with_address(const std::string& given, Error why) {
  const std::string address = os::without_password(given);
  if (why.detail.contains(address)) return why;
  return {why.code, address + ": " + (why.detail.empty() ? std::string(text_of(why.code)) : why.detail)};
}

}  // namespace

bool is_refusal(errc code) noexcept {
  return code == errc::auth_failed || code == errc::auth_required || code == errc::permission_denied ||
         code == errc::config_insecure || code == errc::version_mismatch || code == errc::peer_rejected ||
         code == errc::invalid_argument;
}

Connector::Connector(std::vector<std::string> addresses, bool forwards, Dial dial, std::minstd_rand& random,
                     bool is_local)
    : addresses_(std::move(addresses)),
      forwards_(forwards),
      is_local_(is_local),
      dial_(std::move(dial)),
      random_(random) {
  if (addresses_.empty()) last_error_ = {errc::unreachable, "no server has answered"};
}

bool Connector::has_other_address() const {
  return std::ranges::any_of(addresses_, [this](const auto& address) { return address != link_.address; });
}

bool Connector::is_refused() const noexcept {
  // `peer_rejected` may come from a server that was removed from its cluster, so the other servers may still
  // accept the client. A name may lead to another server at any time (R46).
  const bool is_only_server = addresses_.size() == 1 && record_count_ == 0;
  const bool applies_to_all = last_error_.code != errc::peer_rejected || is_only_server;
  return has_tried_all() && is_refusal(last_error_.code) && applies_to_all;
}

int Connector::patience() const noexcept {
  if (addresses_.empty()) return 1;
  return 1 << std::min<std::size_t>(failures_ / addresses_.size(), addresses_.size() == 1 ? 3 : 1);
}

void Connector::dial_next() {
  PEERQ_ASSERT(next_address_ < addresses_.size());
  stage_ = Stage::connecting;
  link_.address = addresses_[next_address_];
  dial(link_);
}

void Connector::dial(ClientLink& link) {
  if (auto spare = spares_.take(link.address)) {
    link = std::move(*spare);
    if (!link.is_logged_in) return;  // The spare link's dial or login is still in progress.
  } else {
    link.id = ++last_id_;
    link.is_logged_in = false;
    link.peer = {};
    link.login_due_at = SteadyTime::never();
  }
  link.connection = dial_(link, dial_timeout * patience());
}

void Connector::logged_in() noexcept {
  stage_ = Stage::ready;
  failures_ = 0;
  record_retries_ = 0;
  ++unanswered_logins_;
}

std::shared_ptr<port::Connection> Connector::replace(ClientLink next) {
  return std::exchange(link_, std::move(next)).connection;
}

std::shared_ptr<port::Connection> Connector::lost(Error why, SteadyTime now) {
  const bool was_ready = is_ready();
  const bool was_reached = why.code != errc::unreachable && why.code != errc::timeout;
  if (why.code == errc::closed && why.detail.empty()) why.detail = "the server closed the connection";
  record_count_ = forwards_ || link_.connection == nullptr ? 0 : link_.connection->record_count();
  const bool tries_next_record = !was_ready && record_retries_ < record_retries_max(why.code);
  // If the server closed the connection before the login, count it as unreachable. A peer closes every
  // connection in this way until its cluster has formed. The same goes for a removed peer behind a name whose
  // other servers may be about to start.
  const bool is_one_of_several =
      why.code == errc::peer_rejected && link_.peer != PeerId() && record_count_ > 1;
  if (!was_ready && (why.code == errc::closed || is_one_of_several)) why.code = errc::unreachable;
  last_error_ = with_address(link_.address, std::move(why));
  record_retries_ = tries_next_record ? record_retries_ + 1 : 0;
  if (tries_next_record) {
    dial_at_ = now;
    return disconnect(Stage::waiting);
  }
  if (!was_ready) ++failures_;
  // Choose the next address to dial:
  // - If a working connection broke, dial the same address again, because the server may be back at once.
  // - After a failed login or a timeout, go on to the next address, because redialling a silent host would
  //   cost a whole timeout.
  // - If the client had moved from server A to server B (for example, the leader) and has now lost B, return
  //   to A. A move does not change `next_address_`, so it still names A.
  const bool skips_address = !was_ready || last_error_.code == errc::timeout;
  if (skips_address && link_.address == addresses_[next_address_])
    next_address_ = (next_address_ + 1) % addresses_.size();
  dial_at_ = now + redial_pause(was_ready, was_reached);
  return disconnect(Stage::waiting);
}

/// Returns how often a name is dialled again at once, if its server has ended the handshake with `code`. The
/// first dial may have begun at any record, so each of them gets a retry. The transport itself passes over
/// records at which nothing listens.
std::size_t Connector::record_retries_max(errc code) const noexcept {
  if (code != errc::peer_rejected && code != errc::closed) return 0;
  if (record_count_ > 1) return record_count_;
  const bool is_removed_peer = code == errc::peer_rejected && link_.peer != PeerId();
  return record_count_ == 1 && is_removed_peer ? balancer_retries : 0;
}

/// Returns the pause before the next dial. After a failed dial there is no pause while some address is still
/// untried. Once all addresses have failed, the pause grows with each round. It is random, so that the
/// clients of a restarted server do not all return together.
std::chrono::nanoseconds Connector::redial_pause(bool was_ready, bool was_reached) {
  if (is_local_)
    return std::min(Milliseconds(std::int64_t{1} + failures_ + unanswered_logins_), local_pause_max);
  std::chrono::nanoseconds longest =
      last_error_.code == errc::unreachable ? unreachable_pause_max : pause_max;
  const bool is_unwanted = last_error_.code == errc::peer_rejected && failures_ > peer_refusals_max;
  if (forwards_ && !is_unwanted) longest = was_reached ? dropped_pause_max : peer_pause_max;
  const auto rounds = std::min<std::size_t>(failures_ / addresses_.size(), 8);
  std::chrono::nanoseconds pause = Milliseconds(0);
  if (was_ready) {
    const std::uint32_t doublings = std::clamp(unanswered_logins_, 1U, 8U) - 1;
    pause = std::min<std::chrono::nanoseconds>(pause_min * (1U << doublings), dropped_pause_max);
  }
  if (has_tried_all()) pause = std::min<std::chrono::nanoseconds>(pause_min * (1U << rounds), longest);
  return pause * (random_() % 1024) / 1024;
}

std::shared_ptr<port::Connection> Connector::reset(std::vector<std::string> addresses) {
  addresses_ = std::move(addresses);
  next_address_ = 0;
  failures_ = unanswered_logins_ = 0;
  dial_at_ = SteadyTime::never();
  last_error_ = {forwards_ ? errc::no_quorum : errc::unreachable, "no server has answered"};
  return disconnect(Stage::waiting);
}

void Connector::set_addresses(std::vector<std::string> addresses) {
  addresses_ = std::move(addresses);
  next_address_ = static_cast<std::size_t>(std::ranges::find(addresses_, link_.address) - addresses_.begin());
  PEERQ_ASSERT(next_address_ < addresses_.size());
}

std::shared_ptr<port::Connection> Connector::disconnect(Stage stage) noexcept {
  stage_ = stage;
  link_.id = 0;
  return std::move(link_.connection);
}

}  // namespace peerq::remote
