#pragma once
// Transactions: deletes and sends that are applied together or not at all (S76).
#include "peerq/base/header_begin.ipp"

#include <optional>
#include <stop_token>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include "peerq/body_view.hpp"
#include "peerq/message_codec.hpp"
#include "peerq/queue.hpp"
#include "peerq/topic.hpp"

namespace peerq {

/// The deletes and sends that `QueueService::transact` applies in one log entry, typically a processed
/// message and its follow-up messages. All queues must have the same durability.
/// **Thread** build it on one thread; `transact` does not modify it.
class Transaction {
 public:
  /// Adds the delete of a delivery. Its lease must still be live when the transaction is applied.
  Transaction& erase(Delivery delivery) {
    erases_.push_back({std::move(delivery), std::nullopt});
    return *this;
  }
  /// Like `erase`, and passes a result to the requester as `Delivery::done` does (S77).
  Transaction& done(Delivery delivery, std::string result, Attributes attributes = {}) {
    erases_.push_back({std::move(delivery), WorkResult{std::move(result), std::move(attributes)}});
    return *this;
  }
  /// Adds a send. `options.timeout` and `options.stop` are ignored; see `TransactOptions`.
  Transaction& send(Queue queue, std::string body, SendOptions options = {}) {
    sends_.push_back({std::move(queue), {std::move(body), std::move(options)}});
    return *this;
  }
  /// The same, with a copy of any other body. As a template, it leaves strings to the form that moves them.
  template <class = void>
  Transaction& send(Queue queue, BodyView body, SendOptions options = {}) {
    std::string copy(body.text());
    return send(std::move(queue), std::move(copy), std::move(options));
  }
  /// The same, with a value that the queue's codec encodes.
  template <class T, class Codec>
  Transaction& send(const TypedQueue<T, Codec>& queue, const std::type_identity_t<T>& value,
                    SendOptions options = {}) {
    std::string body = Codec::encode(value);
    return send(queue.queue(), std::move(body), std::move(options));
  }
  /// Adds a publish, which counts as one send. Its `Sent` has the id of the first copy, or `MessageId{}` if
  /// no subscriber matched. The copies are stored after the messages that are sent directly.
  Transaction& publish(Topic topic, std::string body, SendOptions options = {}) {
    return send(std::move(topic.target_), std::move(body), std::move(options));
  }
  /// The same, with a copy of any other body.
  template <class = void>
  Transaction& publish(Topic topic, BodyView body, SendOptions options = {}) {
    return send(std::move(topic.target_), body, std::move(options));
  }
  /// The same, with a value that the topic's codec encodes.
  template <class T, class Codec>
  Transaction& publish(const TypedTopic<T, Codec>& topic, const std::type_identity_t<T>& value,
                       SendOptions options = {}) {
    std::string body = Codec::encode(value);
    return publish(topic.topic(), std::move(body), std::move(options));
  }
  std::size_t size() const noexcept { return erases_.size() + sends_.size(); }

  void done(Delivery, detail::PointerPair, Attributes = {}) = delete;
  void send(Queue, detail::PointerPair, SendOptions = {}) = delete;
  void publish(Topic, detail::PointerPair, SendOptions = {}) = delete;
  template <class T, class Codec>
    requires std::same_as<T, std::string> || std::same_as<T, std::string_view>
  void send(const TypedQueue<T, Codec>&, detail::PointerPair, SendOptions = {}) = delete;
  template <class T, class Codec>
    requires std::same_as<T, std::string> || std::same_as<T, std::string_view>
  void publish(const TypedTopic<T, Codec>&, detail::PointerPair, SendOptions = {}) = delete;

 private:
  friend struct detail::Access;
  struct WorkResult {
    std::string body;
    Attributes attributes;
  };
  struct Erase {
    Delivery delivery;
    std::optional<WorkResult> result;
  };
  struct Send {
    Queue queue;
    Message message;
  };

  std::vector<Erase> erases_;
  std::vector<Send> sends_;
};

struct TransactOptions {
  /// Makes the transaction a session request, which is applied once however often it is repeated (S18).
  RequestId request = {};
  /// Timeout of the call, at least 1 ms. Defaults to `call_timeout` of the node or client.
  std::optional<Milliseconds> timeout = {};
  /// Waits for room in full queues with `Overflow::block`, in order with their blocked senders (S112). The
  /// wait ends with queue_full at the timeout, and with the error of the receipt when one of the
  /// transaction's leases ends. It ends with cancelled after `stop`, and when the `Consumer` of one of its
  /// deliveries is stopped. A transaction that deletes as much from a queue as it sends to it needs no room
  /// there.
  ///
  /// A consumer keeps extending its job's lease during the wait. If the lease ends anyway, as it does at
  /// `max_lease_time`, the job's attempt counts. It also counts if the full queue has another policy than
  /// `block`, as every subscriber of a topic has.
  bool wait_for_room = false;
  /// Ends the call with cancelled, unless it is already being applied. Nothing has then changed.
  std::stop_token stop = {};
};

}  // namespace peerq

#include "peerq/base/header_end.ipp"
