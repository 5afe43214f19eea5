#pragma once
// Queue operations for Asio completion tokens: callbacks, `use_future`, `use_awaitable` and `deferred`.
// Header only; needs Boost.
//
//   auto sent = (co_await peerq::async_send(queue, "hello")).value();
//   auto received = (co_await peerq::async_receive(queue, boost::asio::use_awaitable)).value();
//
// The options and the token may be left out; the default token is `deferred`. Each operation completes with
// one `Result<...>` on the handler's associated executor.
//
// The handler's cancellation slot, which `||` and `cancel_after` use, ends an operation (S115):
// - A send, publish, request or transaction that gets `cancelled` was not stored. If it is too late for that,
//   the operation gets its result, or `outcome_unknown` if none arrives within `limits::cancellation_grace`.
// - A `total` cancellation of such a write must leave no effect, so it waits for the result. A batch that is
//   not atomic ignores it.
// - Once its message is stored, `async_request` ends with `outcome_unknown` after any cancellation.
// - A receive or a query gets its result or `cancelled` within the same time.
// - `async_receive_and_delete` stops waiting for messages, but always waits for its result (S69).
// - A settlement and `async_stop` complete regardless.
// - If the program discards a cancelled receive's result unread, as `||` does, its leased messages return.
//
// As everywhere in Asio, a cancellation must not run at the same time as its operation's handler. If
// `cancel_after` is the outermost token, its timer runs on the handler's executor.
//
// Destroying an execution context destroys its pending handlers without calling them (S115). Their receives
// and queries are stopped, and their messages return. Sends and settlements continue.
//
// A `Consumer`'s handler may return `boost::asio::awaitable<T>`. Up to `concurrency` such coroutines run at
// once, each on its own strand. They use the executor bound with `boost::asio::bind_executor`, else
// `ConsumerOptions::executor`, else one thread that the consumer starts. The consumer holds work on a bound
// executor until it stops, and ends with `closed` if that executor's context is destroyed first. Stopping a
// handler's token also cancels what it awaits.
#include "peerq/base/header_begin.ipp"

#include <concepts>
#include <memory>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include "peerq/detail/asio.ipp"
#include "peerq/detail/asio_operation.ipp"
#include "peerq/host_executor.hpp"
#include "peerq/node.hpp"
#include "peerq/queue.hpp"
#include "peerq/topic.hpp"
#include "peerq/typed.hpp"

namespace peerq {

/// `Queue::send`. **Thread** any.
template <class Token = detail::DefaultToken>
auto async_send(const Queue& queue, std::string body, SendOptions options = {}, Token&& token = {}) {
  return detail::initiate<Sent>(
      detail::CancellationPolicy::for_write(), std::move(options),
      [queue, body = std::move(body)](const SendOptions& all, auto answer) {
        queue.send_async(body, all, std::move(answer), RunOn::any_thread);
      },
      std::forward<Token>(token));
}

/// `Queue::send_each`.
template <class Token = detail::DefaultToken>
auto async_send_each(const Queue& queue, std::vector<Message> messages, BatchOptions options = {},
                     Token&& token = {}) {
  return detail::initiate<std::vector<Result<Sent>>>(
      detail::CancellationPolicy::for_write(options.atomic), std::move(messages),
      [queue, options](const std::vector<Message>& all, auto answer) {
        queue.send_each_async(all, options, std::move(answer), RunOn::any_thread);
      },
      std::forward<Token>(token));
}

/// `TypedQueue::send`. The value is encoded before this function returns.
template <class T, class Codec, class Token = detail::DefaultToken>
auto async_send(const TypedQueue<T, Codec>& queue, const std::type_identity_t<T>& value,
                SendOptions options = {}, Token&& token = {}) {
  return peerq::async_send(queue.queue(), Codec::encode(value), std::move(options),
                           std::forward<Token>(token));
}

/// `Topic::publish`.
template <class Token = detail::DefaultToken>
auto async_publish(const Topic& topic, std::string body, SendOptions options = {}, Token&& token = {}) {
  return detail::initiate<Published>(
      detail::CancellationPolicy::for_write(), std::move(options),
      [topic, body = std::move(body)](const SendOptions& all, auto answer) {
        topic.publish_async(body, all, std::move(answer), RunOn::any_thread);
      },
      std::forward<Token>(token));
}

/// `TypedTopic::publish`. The value is encoded before this function returns.
template <class T, class Codec, class Token = detail::DefaultToken>
auto async_publish(const TypedTopic<T, Codec>& topic, const std::type_identity_t<T>& value,
                   SendOptions options = {}, Token&& token = {}) {
  return peerq::async_publish(topic.topic(), Codec::encode(value), std::move(options),
                              std::forward<Token>(token));
}

/// `Topic::publish_each`.
template <class Token = detail::DefaultToken>
auto async_publish_each(const Topic& topic, std::vector<Message> messages, BatchOptions options = {},
                        Token&& token = {}) {
  return detail::initiate<std::vector<Result<Published>>>(
      detail::CancellationPolicy::for_write(options.atomic), std::move(messages),
      [topic, options](const std::vector<Message>& all, auto answer) {
        topic.publish_each_async(all, options, std::move(answer), RunOn::any_thread);
      },
      std::forward<Token>(token));
}

/// `Queue::receive`.
template <class Token = detail::DefaultToken>
auto async_receive(const Queue& queue, ReceiveOptions options = {}, Token&& token = {}) {
  return detail::initiate<std::vector<Delivery>>(
      detail::CancellationPolicy::for_read(), std::move(options),
      [queue](const ReceiveOptions& all, auto answer) {
        queue.receive_async(all, std::move(answer), RunOn::any_thread);
      },
      std::forward<Token>(token));
}

/// `Queue::receive_and_delete`.
template <class Token = detail::DefaultToken>
auto async_receive_and_delete(const Queue& queue, ReceiveOptions options = {}, Token&& token = {}) {
  return detail::initiate<std::vector<Delivery>>(
      detail::CancellationPolicy::for_deleting_receive(), std::move(options),
      [queue](const ReceiveOptions& all, auto answer) {
        queue.receive_and_delete_async(all, std::move(answer), RunOn::any_thread);
      },
      std::forward<Token>(token));
}

/// `QueueService::receive_from`. The node or client must exist until the operation has started.
template <class Token = detail::DefaultToken>
auto async_receive_from(QueueService& node, std::vector<WeightedQueue> queues, ReceiveOptions options = {},
                        Token&& token = {}) {
  return detail::initiate<std::vector<Delivery>>(
      detail::CancellationPolicy::for_read(), std::move(options),
      [&node, queues = std::move(queues)](const ReceiveOptions& all, auto answer) {
        node.receive_from_async(queues, all, std::move(answer), RunOn::any_thread);
      },
      std::forward<Token>(token));
}

/// `QueueService::transact`. The node or client must exist until the operation has started.
template <class Token = detail::DefaultToken>
auto async_transact(QueueService& node, Transaction transaction, TransactOptions options = {},
                    Token&& token = {}) {
  return detail::initiate<std::vector<Sent>>(
      detail::CancellationPolicy::for_write(), std::move(options),
      [&node, transaction = std::move(transaction)](const TransactOptions& all, auto answer) {
        node.transact_async(transaction, all, std::move(answer), RunOn::any_thread);
      },
      std::forward<Token>(token));
}

/// `Queue::request`.
template <class Token = detail::DefaultToken>
auto async_request(const Queue& queue, std::string body, RequestOptions options = {}, Token&& token = {}) {
  return detail::initiate<RequestOutcome>(
      detail::CancellationPolicy::for_write(), std::move(options),
      [queue, body = std::move(body)](const RequestOptions& all, auto answer) {
        queue.request_async(body, all, std::move(answer), RunOn::any_thread);
      },
      std::forward<Token>(token));
}

/// `Queue::send_request`. The options are required, for their timeout.
template <class Token = detail::DefaultToken>
auto async_send_request(const Queue& queue, std::string body, RequestOptions options, Token&& token = {}) {
  return detail::initiate<Sent>(
      detail::CancellationPolicy::for_write(), std::move(options),
      [queue, body = std::move(body)](const RequestOptions& all, auto answer) {
        queue.send_request_async(body, all, std::move(answer), RunOn::any_thread);
      },
      std::forward<Token>(token));
}

/// `Queue::outcome`.
template <class Token = detail::DefaultToken>
auto async_outcome(const Queue& queue, MessageId id, OutcomeOptions options = {}, Token&& token = {}) {
  return detail::initiate<RequestOutcome>(
      detail::CancellationPolicy::for_read(), std::move(options),
      [queue, id](const OutcomeOptions& all, auto answer) {
        queue.outcome_async(id, all, std::move(answer), RunOn::any_thread);
      },
      std::forward<Token>(token));
}

/// `Delivery::done`.
template <class Token = detail::DefaultToken>
auto async_done(const Queue& queue, Delivery delivery, std::string result, Attributes attributes = {},
                Token&& token = {}) {
  return detail::initiate<Deleted>(
      [queue, delivery = std::move(delivery), result = std::move(result),
       attributes = std::move(attributes)](auto answer) {
        queue.done_async(delivery, result, attributes, std::move(answer), RunOn::any_thread);
      },
      std::forward<Token>(token));
}

/// `Queue::done` by receipt.
template <class Token = detail::DefaultToken>
auto async_done(const Queue& queue, std::string receipt, std::string result, Attributes attributes = {},
                Token&& token = {}) {
  return detail::initiate<Deleted>(
      [queue, receipt = std::move(receipt), result = std::move(result),
       attributes = std::move(attributes)](auto answer) {
        queue.done_async(receipt, result, attributes, std::move(answer), RunOn::any_thread);
      },
      std::forward<Token>(token));
}

/// `Queue::statistics`.
template <class Token = detail::DefaultToken>
auto async_statistics(const Queue& queue, Token&& token = {}) {
  return detail::initiate<QueueStatistics>(
      [queue](auto answer) { queue.statistics_async(std::move(answer), RunOn::any_thread); },
      std::forward<Token>(token), detail::CancellationPolicy::for_read());
}

/// `QueueService::statistics`. The node or client must exist until the operation has started.
template <class Token = detail::DefaultToken>
auto async_statistics(QueueService& node, Token&& token = {}) {
  return detail::initiate<NodeStatistics>(
      [&node](auto answer) { node.statistics_async(std::move(answer), RunOn::any_thread); },
      std::forward<Token>(token), detail::CancellationPolicy::for_read());
}

/// `Consumer::stop_async`. The consumer must exist until the operation has started.
template <class Token = detail::DefaultToken>
auto async_stop(Consumer& consumer, Milliseconds grace, Token&& token = {}) {
  return detail::initiate<void>(
      [&consumer, grace](auto answer) { consumer.stop_async(grace, std::move(answer)); },
      std::forward<Token>(token));
}

// Settling. `which` is a Delivery, or a std::vector<Delivery>, which gives one result per element.

/// `Delivery::erase`, `Queue::erase`.
template <detail::Deliveries Which, class Token = detail::DefaultToken>
auto async_erase(const Queue& queue, Which which, Token&& token = {}) {
  return detail::initiate<detail::Settled<Deleted, Which>>(
      [queue, which = std::move(which)](auto answer) {
        queue.erase_async(which, std::move(answer), RunOn::any_thread);
      },
      std::forward<Token>(token));
}

/// `Delivery::nack`, `Queue::nack`.
template <detail::Deliveries Which, class Token = detail::DefaultToken>
auto async_nack(const Queue& queue, Which which, NackOptions options = {}, Token&& token = {}) {
  return detail::initiate<detail::Settled<Returned, Which>>(
      [queue, which = std::move(which), options = std::move(options)](auto answer) {
        queue.nack_async(which, options, std::move(answer), RunOn::any_thread);
      },
      std::forward<Token>(token));
}

/// `Delivery::release`, `Queue::release`.
template <detail::Deliveries Which, class Token = detail::DefaultToken>
auto async_release(const Queue& queue, Which which, Token&& token = {}) {
  return detail::initiate<detail::Settled<Returned, Which>>(
      [queue, which = std::move(which)](auto answer) {
        queue.release_async(which, std::move(answer), RunOn::any_thread);
      },
      std::forward<Token>(token));
}

/// `Delivery::release_in`, `Queue::release_in`.
template <detail::Deliveries Which, class Token = detail::DefaultToken>
auto async_release_in(const Queue& queue, Which which, Milliseconds delay, Token&& token = {}) {
  return detail::initiate<detail::Settled<Returned, Which>>(
      [queue, which = std::move(which), delay](auto answer) {
        queue.release_in_async(which, delay, std::move(answer), RunOn::any_thread);
      },
      std::forward<Token>(token));
}

/// `Delivery::reject`, `Queue::reject`.
template <detail::Deliveries Which, class Token = detail::DefaultToken>
auto async_reject(const Queue& queue, Which which, std::string reason = {}, Token&& token = {}) {
  return detail::initiate<detail::Settled<Deleted, Which>>(
      [queue, which = std::move(which), reason = std::move(reason)](auto answer) {
        queue.reject_async(which, reason, std::move(answer), RunOn::any_thread);
      },
      std::forward<Token>(token));
}

/// `Delivery::extend`, `Queue::extend`.
template <detail::Deliveries Which, class Token = detail::DefaultToken>
auto async_extend(const Queue& queue, Which which, Milliseconds duration, Token&& token = {}) {
  return detail::initiate<detail::Settled<Extended, Which>>(
      [queue, which = std::move(which), duration](auto answer) {
        queue.extend_async(which, duration, std::move(answer), RunOn::any_thread);
      },
      std::forward<Token>(token));
}

// The same operations with a token and the default options.

template <detail::TokenInsteadOf<SendOptions> Token>
auto async_send(const Queue& queue, std::string body, Token&& token) {
  return peerq::async_send(queue, std::move(body), {}, std::forward<Token>(token));
}

template <detail::TokenInsteadOf<BatchOptions> Token>
auto async_send_each(const Queue& queue, std::vector<Message> messages, Token&& token) {
  return peerq::async_send_each(queue, std::move(messages), {}, std::forward<Token>(token));
}

template <class T, class Codec, detail::TokenInsteadOf<SendOptions> Token>
auto async_send(const TypedQueue<T, Codec>& queue, const std::type_identity_t<T>& value, Token&& token) {
  return peerq::async_send(queue, value, {}, std::forward<Token>(token));
}

template <detail::TokenInsteadOf<SendOptions> Token>
auto async_publish(const Topic& topic, std::string body, Token&& token) {
  return peerq::async_publish(topic, std::move(body), {}, std::forward<Token>(token));
}

template <class T, class Codec, detail::TokenInsteadOf<SendOptions> Token>
auto async_publish(const TypedTopic<T, Codec>& topic, const std::type_identity_t<T>& value, Token&& token) {
  return peerq::async_publish(topic, value, {}, std::forward<Token>(token));
}

template <detail::TokenInsteadOf<BatchOptions> Token>
auto async_publish_each(const Topic& topic, std::vector<Message> messages, Token&& token) {
  return peerq::async_publish_each(topic, std::move(messages), {}, std::forward<Token>(token));
}

template <detail::TokenInsteadOf<ReceiveOptions> Token>
auto async_receive(const Queue& queue, Token&& token) {
  return peerq::async_receive(queue, {}, std::forward<Token>(token));
}

template <detail::TokenInsteadOf<ReceiveOptions> Token>
auto async_receive_and_delete(const Queue& queue, Token&& token) {
  return peerq::async_receive_and_delete(queue, {}, std::forward<Token>(token));
}

template <detail::TokenInsteadOf<ReceiveOptions> Token>
auto async_receive_from(QueueService& node, std::vector<WeightedQueue> queues, Token&& token) {
  return peerq::async_receive_from(node, std::move(queues), {}, std::forward<Token>(token));
}

template <detail::TokenInsteadOf<TransactOptions> Token>
auto async_transact(QueueService& node, Transaction transaction, Token&& token) {
  return peerq::async_transact(node, std::move(transaction), {}, std::forward<Token>(token));
}

template <detail::TokenInsteadOf<RequestOptions> Token>
auto async_request(const Queue& queue, std::string body, Token&& token) {
  return peerq::async_request(queue, std::move(body), {}, std::forward<Token>(token));
}

template <detail::TokenInsteadOf<OutcomeOptions> Token>
auto async_outcome(const Queue& queue, MessageId id, Token&& token) {
  return peerq::async_outcome(queue, id, {}, std::forward<Token>(token));
}

template <detail::TokenInsteadOf<Attributes> Token>
auto async_done(const Queue& queue, Delivery delivery, std::string result, Token&& token) {
  return peerq::async_done(queue, std::move(delivery), std::move(result), {}, std::forward<Token>(token));
}

template <detail::TokenInsteadOf<Attributes> Token>
auto async_done(const Queue& queue, std::string receipt, std::string result, Token&& token) {
  return peerq::async_done(queue, std::move(receipt), std::move(result), {}, std::forward<Token>(token));
}

template <detail::Deliveries Which, detail::TokenInsteadOf<NackOptions> Token>
auto async_nack(const Queue& queue, Which which, Token&& token) {
  return peerq::async_nack(queue, std::move(which), {}, std::forward<Token>(token));
}

template <detail::Deliveries Which, detail::TokenInsteadOf<std::string> Token>
auto async_reject(const Queue& queue, Which which, Token&& token) {
  return peerq::async_reject(queue, std::move(which), {}, std::forward<Token>(token));
}

void async_send(const Queue&, std::vector<Message>, auto&&...) = delete;  // Use async_send_each.
void async_publish_batch(const Topic&, auto&&...) = delete;               // Use async_publish_each.

// pointer_pair.hpp explains these.

template <detail::TokenInsteadOf<SendOptions> Token>
void async_send(const Queue&, detail::PointerPair, Token&&) = delete;
template <detail::TokenInsteadOf<SendOptions> Token>
void async_publish(const Topic&, detail::PointerPair, Token&&) = delete;
template <detail::TokenInsteadOf<RequestOptions> Token>
void async_request(const Queue&, detail::PointerPair, Token&&) = delete;
template <detail::TextValue T, class Codec, detail::TokenInsteadOf<SendOptions> Token>
void async_send(const TypedQueue<T, Codec>&, detail::PointerPair, Token&&) = delete;
template <detail::TextValue T, class Codec, detail::TokenInsteadOf<SendOptions> Token>
void async_publish(const TypedTopic<T, Codec>&, detail::PointerPair, Token&&) = delete;
template <class Which, detail::TokenInsteadOf<Attributes> Token>
void async_done(const Queue&, Which, detail::PointerPair, Token&&) = delete;
template <class Token = detail::DefaultToken>
void async_send(const Queue&, detail::PointerPair, SendOptions = {}, Token&& = {}) = delete;
template <class Token = detail::DefaultToken>
void async_publish(const Topic&, detail::PointerPair, SendOptions = {}, Token&& = {}) = delete;
template <class Token = detail::DefaultToken>
void async_request(const Queue&, detail::PointerPair, RequestOptions = {}, Token&& = {}) = delete;
template <class Token = detail::DefaultToken>
void async_send_request(const Queue&, detail::PointerPair, RequestOptions, Token&& = {}) = delete;
template <detail::TextValue T, class Codec, class Token = detail::DefaultToken>
void async_send(const TypedQueue<T, Codec>&, detail::PointerPair, SendOptions = {}, Token&& = {}) = delete;
template <detail::TextValue T, class Codec, class Token = detail::DefaultToken>
void async_publish(const TypedTopic<T, Codec>&, detail::PointerPair, SendOptions = {}, Token&& = {}) = delete;
template <class Which, class Token = detail::DefaultToken>
void async_done(const Queue&, Which, detail::PointerPair, Attributes = {}, Token&& = {}) = delete;
template <class Which, class Token = detail::DefaultToken>
void async_reject(const Queue&, Which, detail::PointerPair, Token&& = {}) = delete;

/// Returns an executor that runs a node's work on Asio: `quick` (such as an io_context) for tasks that never
/// block, `blocking` (a thread_pool) for disk I/O. Both must run until the node is closed. The node fails
/// with `node_failed` if it needs one whose context was destroyed. **Thread** any.
template <class Quick, class Blocking>
std::shared_ptr<HostExecutor> make_asio_executor(const Quick& quick, const Blocking& blocking) {
  return std::make_shared<AsioExecutor<Quick, Blocking>>(quick, blocking);
}

}  // namespace peerq

#include "peerq/base/header_end.ipp"
