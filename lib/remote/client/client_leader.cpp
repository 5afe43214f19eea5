// The way to who serves. A peer that passes calls on says with each pong who that is; to ask him saves a hop.
//
// The present connection goes on while another one is made beside it. When that is open nothing new is asked
// until everything has its answer here; what waits is ended here and asked there (S81). So nothing is made
// twice, and no send overtakes another. Where the way leads nowhere, or to somebody else, nothing has
// changed.

#include <algorithm>
#include <utility>

#include "remote/client/client.hpp"
#include "remote/transport_for.hpp"

namespace peerq::remote {

namespace {

/// From the dial until the server there has let this client in.
constexpr auto opening_max = std::chrono::seconds(10);
/// For the last answers here. Then everything goes on as it was.
constexpr auto answers_max = std::chrono::seconds(1);
/// At least so long a client stays where it is then, up to twice that: leaders may change often, and who
/// could not be reached is not there a moment later.
constexpr std::chrono::nanoseconds stay_min = std::chrono::seconds(30);

}  // namespace

/// Under the lock, at a pong of the present server. Who serves is believed when he is named twice. While a
/// call takes that long, this client does not go: a send may wait for room that its next calls make.
void Client::look_for_leader(const port::Pong& pong) {
  const PeerId leader = pong.leader ? pong.leader->id : PeerId();
  const Named before = std::exchange(named_, {leader, next_call_});
  if (config_.forwards || leader == PeerId() || leader != before.leader) return;
  if (stage_ != Stage::ready || closing_ || way_.link != 0 || heard_at_ < stays_until_) return;
  const auto takes_long = [](const auto& call) {
    return call.second.sent && !is_long_poll(*call.second.request);
  };
  if (std::any_of(calls_.begin(), calls_.lower_bound(before.next_call), takes_long)) return;
  way_.address = way_to(pong.leader->address);
  if (way_.address.empty()) return stay(heard_at_);
  way_.leader = leader;
  way_.until = heard_at_ + opening_max;
  way_.link = ++links_;
  way_.connection = dial(way_.address, way_.link);
  arm(way_.until);
}

/// Under the lock. `address` is the one that peers use. If this client was not given it, who serves may still
/// be at one that it was given. Else there, but never by a kind of way that it was not given: that may be
/// less safe, or lead to another machine's own. Empty: nothing is left to be tried.
std::string Client::way_to(const std::string& address) const {
  const std::vector<std::string>& own = config_.addresses;
  const auto is_new = [this](const std::string& one) { return one != place_ && !in_vain_.contains(one); };
  if (std::find(own.begin(), own.end(), address) == own.end()) {
    const auto next = std::find_if(own.begin(), own.end(), is_new);
    if (next != own.end()) return *next;
  }
  const auto is_like = [&](const std::string& one) { return scheme_of(one) == scheme_of(address); };
  return is_new(address) && std::any_of(own.begin(), own.end(), is_like) ? address : std::string();
}

/// Whether to log in there. An address may lead to another peer, or in another network to another cluster.
bool Client::is_expected(std::uint64_t link, const port::Greeting& greeting) {
  std::unique_lock lock(mutex_);
  if (link == link_) features_ = greeting.features;
  if (Candidate* const candidate = link == way_.link ? &way_ : search_.find(link)) {
    candidate->cluster = greeting.cluster;
    candidate->features = greeting.features;
    if (link == way_.link) return greeting.cluster == cluster_ && greeting.peer == way_.leader;
    search_.greeted(link, clock().steady());
    return greeting.cluster == cluster_ || cluster_ == ClusterId();
  }
  if (link != link_ || greeting.cluster == ClusterId()) return true;  // a founder has none yet
  const ClusterId before = std::exchange(cluster_, greeting.cluster);
  const std::string place = place_;
  lock.unlock();
  // No refusal: a cluster that was restored or recovered has a new id, and the clients of the old one (S58).
  if (before != ClusterId() && before != greeting.cluster) {
    observer().log(LogLevel::warning,
                   place +
                       " belongs to a different cluster than the previous server; check the "
                       "addresses, unless the cluster was restored or recovered");
  }
  return true;
}

/// False: it is no way's. Who is somebody else there has other rights, and does not go.
bool Client::opens_way(std::uint64_t link, const port::Welcome& welcome, SteadyTime asked) {
  const std::lock_guard lock(mutex_);
  if (link != way_.link) return false;
  const SteadyTime now = clock().steady();
  way_.principal = welcome.principal;
  way_.is_logged_in = welcome.principal == principal();
  way_.until = way_.is_logged_in ? now + answers_max : now;
  way_.server_time.add_sample(asked, now, welcome.now);
  if (way_.is_logged_in) recall_waiting();
  arm(now);
  return true;
}

/// Under the lock. What is being handed out meanwhile stays with who finds it again by its number or attempt.
void Client::recall_waiting() {
  for (auto& [number, open] : calls_) {
    const node::Request& request = *open.request;
    if (!is_long_poll(request) || !open.sent || open.given_up || open.ends_with != errc::ok) continue;
    const bool has_attempt = request.kind == node::Kind::receive &&
                             !static_cast<const node::ReceiveRequest&>(request).attempt_id.empty();
    open.is_recalled = true;
    to_cancel_.push_back({number, has_attempt || request.origin.session.value != 0});
  }
}

/// False: it was no way's.
bool Client::loses_way(std::uint64_t link) {
  Way way;  // ends when the lock is free
  const std::lock_guard lock(mutex_);
  if (link != way_.link) return false;
  std::swap(way, way_);
  in_vain_.insert(way.address);
  return true;
}

/// Under the lock. Goes there once everything has its answer, or gives the way up when its time is over.
/// Returns what is to be cancelled: the one connection or the other.
std::shared_ptr<port::Connection> Client::take_way(SteadyTime now, Done& done) {
  if (way_.link == 0) return nullptr;
  const auto is_sent = [](const auto& call) { return call.second.sent; };
  const bool goes = way_.is_logged_in && std::none_of(calls_.begin(), calls_.end(), is_sent);
  if (!goes && way_.until > now) return nullptr;
  Way way = std::exchange(way_, Way());
  if (way.is_logged_in) {
    stay(now);
  } else {
    in_vain_.insert(way.address);
  }
  if (!goes) return std::move(way.connection);
  return move_to(std::move(way), now, done);
}

/// Under the lock.
void Client::stay(SteadyTime now) {
  in_vain_.clear();
  stays_until_ = now + stay_min + stay_min * (random_() % 1024) / 1024;
}

}  // namespace peerq::remote
