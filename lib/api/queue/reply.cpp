// Session and Delivery: request and reply through reply queues (S77).

#include <algorithm>

#include "api/node_state.hpp"
#include "peerq/delivery.hpp"
#include "peerq/session.hpp"

namespace peerq {

namespace {

using detail::NodeState;
using node::CatalogRequest;
using node::Kind;

Error error_of_call(NodeState& node, const std::shared_ptr<CatalogRequest>& request) {
  node.call(request, node.call_timeout());
  return request->error;
}

bool is_gone(const Error& error) { return error == errc::queue_not_found || error == errc::queue_deleted; }

}  // namespace

/// Checks the session after creating the queue: if the session ends later, it finds the queue and deletes it.
Result<Queue> Session::reply_queue() const {
  auto create = std::make_shared<CatalogRequest>(Kind::create_queue);
  create->name = node::reply_queue_name(id_);
  if (Error error = error_of_call(*node_, create); error.code != errc::ok) return error;
  const auto& config = create->configs.front();
  if (auto alive = keep_alive(); !alive) {
    auto remove = std::make_shared<CatalogRequest>(Kind::delete_queue);
    remove->name = create->name;
    remove->queue = config.id;
    remove->flag = true;
    error_of_call(*node_, remove);
    return std::move(alive).error();
  }
  return detail::handle_of(node_, config);
}

Result<Replied> Delivery::reply(std::string_view body, const SendOptions& options) const {
  const std::string name = reply_to();
  if (name.empty()) return Error(errc::invalid_argument, "cannot reply: the message has no reply_to");
  const auto& node = state_->queue->node;
  const auto gone = [&](Error error) -> Result<Replied> {
    if (is_gone(error) && node::is_reply_queue(name)) return Replied{.id = {}, .requester_gone = true};
    return error;
  };
  auto find = std::make_shared<CatalogRequest>(Kind::find_queue);
  find->name = name;
  node->call(find,
             std::max<Milliseconds>(options.timeout.value_or(state_->queue->timeout), limits::timeout_min));
  if (find->error.code != errc::ok) return gone(find->error);
  SendOptions message = options;
  if (message.correlation_id.empty()) message.correlation_id = correlation_id();
  if (!message.timeout) message.timeout = state_->queue->timeout;
  auto sent = detail::handle_of(node, find->configs.front()).send(body, message);
  if (!sent) return gone(sent.error());
  return Replied{.id = sent->id, .requester_gone = false};
}

}  // namespace peerq
