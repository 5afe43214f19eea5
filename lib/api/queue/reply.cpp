// Session and Delivery: request and reply through reply queues (S77).

#include <algorithm>

#include "api/calls.hpp"
#include "call/reply_queues.hpp"
#include "peerq/delivery.hpp"
#include "peerq/session.hpp"

namespace peerq {

namespace {

bool is_gone(const Error& error) { return error == errc::queue_not_found || error == errc::queue_deleted; }

}  // namespace

/// Checks the session after creating the queue: if the session ends later, it finds the queue and deletes it.
Result<Queue> Session::reply_queue() const {
  const std::string name = node::reply_queue_name(id_);
  auto created = detail::execute(*node_, engine::CreateQueue{name, {}});
  if (!created) return std::move(created).error();
  const engine::QueueConfig& config = *created->config;
  if (auto alive = keep_alive(); !alive) {
    static_cast<void>(
        detail::execute(*node_, engine::DeleteQueue{.name = name, .queue = config.id, .force = true}));
    return std::move(alive).error();
  }
  return detail::handle_of(node_, config);
}

Result<Replied> Delivery::reply(BodyView body, const SendOptions& options) const {
  if (state_.is_moved_from()) return errc::closed;
  const std::string name = reply_to();
  if (name.empty()) return Error(errc::invalid_argument, "cannot reply: the message has no `reply_to`");
  const auto& node = state_->queue->node;
  const auto gone = [&](Error error) -> Result<Replied> {
    if (is_gone(error) && node::is_reply_queue(name)) return Replied{.id = {}, .requester_gone = true};
    return error;
  };
  const auto timeout =
      std::max<Milliseconds>(options.timeout.value_or(state_->queue->timeout), limits::timeout_min);
  const auto config = detail::find_queue(*node, name, timeout);
  if (!config) return gone(config.error());
  SendOptions message = options;
  if (message.correlation_id.empty()) message.correlation_id = correlation_id();
  if (!message.timeout) message.timeout = state_->queue->timeout;
  auto sent = detail::handle_of(node, *config).send(body, message);
  if (!sent) return gone(sent.error());
  return Replied{.id = sent->id, .requester_gone = false};
}

}  // namespace peerq
