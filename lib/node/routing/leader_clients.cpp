#include "node/routing/leader_clients.hpp"

#include <utility>

#include "call/reorder_buffer.hpp"
#include "peerq/base/assert.hpp"

namespace peerq::routing {
namespace {

/// Returns whether the request may use the second client: it arrived at this peer's server, and is not a long
/// poll.
bool may_be_diverted(const node::Request& request) {
  const bool is_long_poll = request.kind == node::Kind::receive || node::is_waiting_query(request);
  return request.call_number != 0 && !is_long_poll;
}

/// Returns whether the request is a large send that moves its caller to the second client. A send without a
/// session of its own never moves its caller. Such a send relies on the session of the forwarding client to
/// stay in order, and the two clients have different sessions.
bool diverts_its_caller(const node::Request& request) {
  return node::sent_bytes_of(request) > LeaderClients::small_send_bytes_max && may_be_diverted(request) &&
         request.origin.session != SessionId();
}

}  // namespace

LeaderClients::LeaderClients(std::function<std::shared_ptr<remote::Client>()> make_client,
                             std::function<void()> request_redirect)
    : main_(make_client()),
      request_redirect_(std::move(request_redirect)),
      make_client_(std::move(make_client)) {}

/// Calls the chosen client outside the lock, because the client may complete the request at once.
void LeaderClients::submit(node::RequestPointer request) {
  std::unique_lock lock(mutex_);
  const bool had_second = second_ != nullptr;
  if (submitting_.fetch_add(1) == 0) update_diverted(*request);
  const bool is_second_new = !had_second && second_ != nullptr;
  remote::Client& client = is_diverted(*request) ? *second_ : *main_;
  lock.unlock();
  client.submit(std::move(request));
  submitting_.fetch_sub(1);
  if (is_second_new) request_redirect_();
}

bool LeaderClients::is_diverted(const node::Request& request) const {
  PEERQ_ASSERT(diverted_.empty() || second_ != nullptr);
  return diverted_.contains(request.caller) && may_be_diverted(request);
}

/// Removes from `diverted_` the callers that have no ordered call left in the second client. (Every call
/// except a long poll is *ordered*.) Then diverts the request's caller, if the request is a large send and
/// the caller has no ordered call in the main client.
void LeaderClients::update_diverted(const node::Request& request) {
  const bool diverts = diverts_its_caller(request);
  if (!diverts && !is_diverted(request)) return;
  std::erase_if(diverted_, [this](std::uint64_t caller) { return !second_->has_ordered_call_of(caller); });
  if (!diverts || !make_client_ || main_->has_ordered_call_of(request.caller)) return;
  if (second_ == nullptr) second_ = make_client_();
  diverted_.insert(request.caller);
}

void LeaderClients::cancel(const node::Cancellation& cancellation) {
  std::unique_lock lock(mutex_);
  remote::Client& client = is_diverted(*cancellation.target) ? *second_ : *main_;
  lock.unlock();
  client.cancel(cancellation);
}

void LeaderClients::redirect(const std::vector<std::string>& addresses) {
  for (const auto& client : all()) client->redirect(addresses);
}

std::vector<node::RequestPointer> LeaderClients::withdraw() {
  std::vector<node::RequestPointer> requests;
  for (const auto& client : all()) {
    for (node::RequestPointer& request : client->withdraw()) requests.push_back(std::move(request));
  }
  return requests;
}

bool LeaderClients::finds_no_leader() const {
  const std::lock_guard lock(mutex_);
  return main_->finds_no_leader() || (second_ != nullptr && second_->finds_no_leader());
}

void LeaderClients::give_up(const Error& error) {
  for (const auto& client : all()) client->give_up(error);
}

std::vector<std::shared_ptr<remote::Client>> LeaderClients::all() const {
  std::vector<std::shared_ptr<remote::Client>> clients{main_};
  const std::lock_guard lock(mutex_);
  if (second_ != nullptr) clients.push_back(second_);
  return clients;
}

void LeaderClients::stop() noexcept {
  const std::lock_guard lock(mutex_);
  make_client_ = nullptr;
}

}  // namespace peerq::routing
