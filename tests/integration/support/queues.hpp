#pragma once
// What many tests do with a queue.

#include <algorithm>
#include <future>
#include <memory>
#include <stop_token>
#include <string>
#include <string_view>
#include <type_traits>
#include <vector>

#include "peerq/queue_service.hpp"
#include "support/eventually.hpp"

namespace peerq::test {

/// Creates a queue whose leases outlast the test, unless `options` has another length than the default. So a
/// slow machine ends no lease, and a message that the library fails to return does not come back by itself.
inline Queue make_queue(QueueService& service, std::string_view name, QueueOptions options = {}) {
  if (options.visibility_timeout == QueueOptions().visibility_timeout)
    options.visibility_timeout = std::min<Milliseconds>(1h, options.max_lease_time);
  return service.create_queue(name, options).value();
}

/// The bodies of deliveries or of listed messages.
template <class Item>
std::vector<std::string> bodies_among(const std::vector<Item>& items) {
  std::vector<std::string> bodies;
  bodies.reserve(items.size());
  for (const Item& item : items) {
    if constexpr (std::is_same_v<Item, Delivery>) {
      bodies.emplace_back(item.body());
    } else {
      bodies.push_back(item.body);
    }
  }
  return bodies;
}

/// The bodies of a queue's first 1,000 messages, in any state.
inline std::vector<std::string> stored_bodies(const Queue& queue) {
  return bodies_among(queue.list({.max_messages = 1'000, .with_body = true}).value().messages);
}

/// Receives and deletes until a receive is empty after `wait`. Returns the bodies in the order of delivery.
inline std::vector<std::string> drain_bodies(const Queue& queue, Milliseconds wait = {}) {
  std::vector<std::string> bodies;
  for (;;) {
    // `receive_and_delete` would not be repeated if the client has yet to notice that its host has gone.
    const auto deliveries = queue.receive({.max_messages = 100, .wait = wait}).value();
    if (deliveries.empty()) return bodies;
    for (const Delivery& delivery : deliveries) bodies.emplace_back(delivery.body());
    all_succeeded(queue.erase(deliveries)).value();
  }
}

inline Delivery await_delivery(const Queue& queue) {
  return queue.receive({.wait = wait_limit}).value().at(0);
}

/// Occupies the callback lane of a queue's node or client until the result is destroyed.
[[nodiscard]] inline std::promise<void> block_callbacks(const Queue& queue) {
  const auto begun = std::make_shared<std::promise<void>>();
  std::promise<void> end;
  queue.statistics_async([begun, until = end.get_future().share()](const auto&) {
    begun->set_value();
    until.wait();
  });
  begun->get_future().wait();
  return end;
}

/// For a handler that works until its token is stopped. Returns whether that happens.
inline bool await_stop(const std::stop_token& stop) {
  return eventually([&] { return stop.stop_requested(); });
}

}  // namespace peerq::test
