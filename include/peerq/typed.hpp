#pragma once
// A queue of values of one type, which a codec converts to and from bytes. Header only; uses the public API.
#include "peerq/base/header_begin.ipp"

#include <concepts>
#include <exception>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include "peerq/consumer.hpp"
#include "peerq/message_codec.hpp"
#include "peerq/queue.hpp"
#include "peerq/topic.hpp"

namespace peerq {

/// Passes strings through unchanged.
struct StringCodec {
  static std::string encode(const std::string& value) { return value; }
  static std::optional<std::string> decode(std::string_view body) { return std::string(body); }
};

/// A delivery and its decoded value. **Thread** as `Delivery`.
template <class T>
struct TypedDelivery {
  T value;
  Delivery delivery;
};

/// One value of a batch. See `Message`.
template <class T>
struct TypedMessage {
  T value;
  SendOptions options = {};
};

namespace detail {

template <class T, class Codec>
std::vector<Message> encode_batch(std::span<const TypedMessage<T>> messages) {
  std::vector<Message> encoded;
  encoded.reserve(messages.size());
  for (const auto& [value, options] : messages)
    encoded.push_back({std::string(Codec::encode(value)), options});
  return encoded;
}

/// Calls `Codec::decode`. If that throws, returns no value and sets `thrown` to the exception's text.
template <class T, class Codec>
std::optional<T> decode_body(std::string_view body, [[maybe_unused]] std::string& thrown) {
#ifdef __cpp_exceptions
  try {
    return Codec::decode(body);
  } catch (const std::exception& exception) {
    thrown = exception.what();
  } catch (...) {
    if (!std::current_exception()) throw;  // the thread is being cancelled
  }
  return std::nullopt;
#else
  return Codec::decode(body);
#endif
}

// The forms are tried in this order, and a generic handler is instantiated only for the first that fits.

template <class F, class T>
concept TakesValueDeliveryAndToken = std::is_invocable_v<F&, const T&, const Delivery&, std::stop_token>;

template <class F, class T>
concept TakesValueWithoutToken =
    std::is_invocable_v<F&, const T&> || std::is_invocable_v<F&, const T&, const Delivery&>;

template <class F, class T>
concept TakesValueAndOptionalDeliveryAndStopToken =
    TakesValueDeliveryAndToken<F, T> || TakesValueWithoutToken<F, T> ||
    std::is_invocable_v<F&, const T&, std::stop_token>;

/// A concept, because its later terms are not instantiated once the result is known.
template <class F, class T>
concept TakesValueWithToken = TakesValueDeliveryAndToken<F, T> || !TakesValueWithoutToken<F, T>;

/// Calls handlers of decoded values; see `DeliveryForm`.
template <class T, class Codec, class F>
struct TypedForm {
  static constexpr bool takes_batch = false;
  static constexpr bool takes_token = TakesValueWithToken<F, T>;

  static std::optional<T> decode(const Delivery& delivery, std::string& thrown) {
    return decode_body<T, Codec>(delivery.body(), thrown);
  }

  static decltype(auto) call(F& handler, const T& value, const Delivery& delivery, std::stop_token& stop) {
    if constexpr (TakesValueDeliveryAndToken<F, T>) {
      return std::invoke(handler, value, delivery, std::move(stop));
    } else if constexpr (takes_token) {
      return std::invoke(handler, value, std::move(stop));
    } else if constexpr (std::is_invocable_v<F&, const T&>) {
      return std::invoke(handler, value);
    } else {
      return std::invoke(handler, value, delivery);
    }
  }
};

/// One body that cannot be decoded fails the batch, and is rejected when its job runs singly.
template <class T, class Codec, class F>
struct TypedBatchForm : BatchForm<F, TypedDelivery<T>> {
  static std::optional<std::vector<TypedDelivery<T>>> decode(const std::vector<Delivery>& batch,
                                                             std::string& thrown) {
    std::vector<TypedDelivery<T>> decoded;
    decoded.reserve(batch.size());
    for (const Delivery& delivery : batch) {
      auto value = decode_body<T, Codec>(delivery.body(), thrown);
      if (!value) return std::nullopt;
      decoded.push_back({std::move(*value), delivery});
    }
    return decoded;
  }
};

template <class T>
concept TextValue = std::same_as<T, std::string> || std::same_as<T, std::string_view>;

}  // namespace detail

/// A queue whose bodies are encoded `T`s. A message that cannot be decoded is rejected (dead-lettered or
/// parked) and never reaches the caller.
/// **Thread** any.
template <class T, MessageCodec<T> Codec>
class TypedQueue {
 public:
  static constexpr std::string_view undecodable = detail::undecodable_body;

  explicit TypedQueue(Queue queue) : queue_(std::move(queue)) {}

  /// Returns the underlying queue. The reference is valid as long as this object exists.
  const Queue& queue() const noexcept { return queue_; }

  /// Encodes and sends `value`. **Errors** as `Queue::send`.
  Result<Sent> send(const T& value, const SendOptions& options = {}) const {
    return queue_.send(Codec::encode(value), options);
  }
  void send(detail::PointerPair, const SendOptions& = {}) const
    requires detail::TextValue<T>
  = delete;

  /// Encodes the values, and calls `Queue::send_all`.
  Result<std::vector<Sent>> send_all(std::span<const TypedMessage<T>> messages) const {
    return queue_.send_all(detail::encode_batch<T, Codec>(messages));
  }
  /// Encodes the values, and calls `Queue::send_each`.
  Result<std::vector<Result<Sent>>> send_each(std::span<const TypedMessage<T>> messages,
                                              const BatchOptions& options = {}) const {
    return queue_.send_each(detail::encode_batch<T, Codec>(messages), options);
  }

  /// Non-blocking `send`. The value is encoded before the call returns.
  void send_async(const T& value, const SendOptions& options, UniqueFunction<void(Result<Sent>)> answer,
                  RunOn where = RunOn::callback_lane) const {
    queue_.send_async(Codec::encode(value), options, std::move(answer), where);
  }
  /// With the default options.
  void send_async(const T& value, UniqueFunction<void(Result<Sent>)> answer,
                  RunOn where = RunOn::callback_lane) const {
    send_async(value, SendOptions(), std::move(answer), where);
  }
  template <class Answer>
    requires detail::TextValue<T>
  void send_async(detail::PointerPair, const SendOptions&, Answer, RunOn = {}) const = delete;
  template <class Answer>
    requires detail::TextValue<T>
  void send_async(detail::PointerPair, Answer, RunOn = {}) const = delete;

  /// Receives and decodes messages. Undecodable ones are rejected and left out of the result, as are the
  /// later messages of a FIFO group that this parks.
  /// **Errors** as `Queue::receive`.
  Result<std::vector<TypedDelivery<T>>> receive(const ReceiveOptions& options = {}) const {
    auto deliveries = queue_.receive(options);
    if (!deliveries) return std::move(deliveries).error();
    std::vector<TypedDelivery<T>> out;
    out.reserve(deliveries->size());
    std::set<std::string_view> parked_groups;
    for (auto& delivery : *deliveries) {
      if (parked_groups.contains(delivery.group_id())) continue;
      std::string thrown;
      if (auto value = detail::decode_body<T, Codec>(delivery.body(), thrown)) {
        out.push_back({std::move(*value), std::move(delivery)});
      } else {
        // A failed reject only causes a redelivery, and must not lose the other deliveries.
        const auto rejected = delivery.reject(detail::undecodable_reason(thrown));
        if (rejected && rejected->group_parked) parked_groups.insert(delivery.group_id());
      }
    }
    return out;
  }

  /// See `Queue::wait_until_empty`.
  Result<Drained> wait_until_empty(const DrainOptions& options = {}) const {
    return queue_.wait_until_empty(options);
  }

  /// Starts a consumer whose handler takes (const T&, const Delivery&, std::stop_token), (const T&),
  /// (const T&, const Delivery&) or (const T&, std::stop_token); the first form that fits is used. The
  /// handler may return anything that the handler of a `Consumer` may. Keep the result: destroying it stops
  /// the consumer.
  template <detail::TakesValueAndOptionalDeliveryAndStopToken<T> F>
  [[nodiscard]] Consumer consume(ConsumerOptions options, F handler) const {
    using Runner = detail::Runner<detail::TypedForm<T, Codec, F>, F>;
    return Consumer(std::make_unique<Runner>(std::move(handler)), queue_, std::move(options));
  }
  /// The same, with the default options.
  template <detail::TakesValueAndOptionalDeliveryAndStopToken<T> F>
  [[nodiscard]] Consumer consume(F handler) const {
    return consume(ConsumerOptions(), std::move(handler));
  }
  /// Like `peerq::consume_batches`, for a handler that takes a `std::span<const TypedDelivery<T>>`, and
  /// optionally a `std::stop_token`.
  template <detail::TakesBatchAndOptionalStopToken<TypedDelivery<T>> F>
  [[nodiscard]] Consumer consume_batches(ConsumerOptions options, F handler) const {
    using Runner = detail::Runner<detail::TypedBatchForm<T, Codec, F>, F>;
    return Consumer(std::make_unique<Runner>(std::move(handler)), queue_, std::move(options));
  }

 private:
  Queue queue_;
};

/// A topic whose bodies are encoded `T`s. **Thread** any.
template <class T, MessageCodec<T> Codec>
class TypedTopic {
 public:
  explicit TypedTopic(Topic topic) : topic_(std::move(topic)) {}

  /// Returns the underlying topic. The reference is valid as long as this object exists.
  const Topic& topic() const noexcept { return topic_; }

  /// Encodes and publishes `value`. **Errors** as `Topic::publish`.
  Result<Published> publish(const T& value, const SendOptions& options = {}) const {
    return topic_.publish(Codec::encode(value), options);
  }
  void publish(detail::PointerPair, const SendOptions& = {}) const
    requires detail::TextValue<T>
  = delete;

  /// Encodes the values, and calls `Topic::publish_all`.
  Result<std::vector<Published>> publish_all(std::span<const TypedMessage<T>> messages) const {
    return topic_.publish_all(detail::encode_batch<T, Codec>(messages));
  }
  /// Encodes the values, and calls `Topic::publish_each`.
  Result<std::vector<Result<Published>>> publish_each(std::span<const TypedMessage<T>> messages,
                                                      const BatchOptions& options = {}) const {
    return topic_.publish_each(detail::encode_batch<T, Codec>(messages), options);
  }

  /// Non-blocking `publish`. The value is encoded before the call returns.
  void publish_async(const T& value, const SendOptions& options,
                     UniqueFunction<void(Result<Published>)> answer,
                     RunOn where = RunOn::callback_lane) const {
    topic_.publish_async(Codec::encode(value), options, std::move(answer), where);
  }
  /// With the default options.
  void publish_async(const T& value, UniqueFunction<void(Result<Published>)> answer,
                     RunOn where = RunOn::callback_lane) const {
    publish_async(value, SendOptions(), std::move(answer), where);
  }
  template <class Answer>
    requires detail::TextValue<T>
  void publish_async(detail::PointerPair, const SendOptions&, Answer, RunOn = {}) const = delete;
  template <class Answer>
    requires detail::TextValue<T>
  void publish_async(detail::PointerPair, Answer, RunOn = {}) const = delete;

  /// Subscribes a queue of the same values. **Errors** as `Topic::subscribe`.
  Result<TypedQueue<T, Codec>> subscribe(std::string_view queue, const SubscribeOptions& options = {}) const {
    auto subscribed = topic_.subscribe(queue, options);
    if (!subscribed) return std::move(subscribed).error();
    return TypedQueue<T, Codec>(std::move(*subscribed));
  }

 private:
  Topic topic_;
};

}  // namespace peerq

#include "peerq/base/header_end.ipp"
