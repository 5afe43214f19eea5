#include "harness/crash/ending.hpp"

#include <chrono>
#include <stdexcept>
#include <utility>

#include "support/eventually.hpp"

namespace peerq::crash {

namespace {

using namespace std::chrono_literals;

template <class T>
T must(Result<T> result, const RecordedCalls& calls) {
  if (!result) throw std::runtime_error(calls.queue().name() + ": " + result.error().text());
  return std::move(*result);
}

}  // namespace

void wait_until_quiet(const std::vector<RecordedCalls*>& queues) {
  const auto is_quiet = [&] {
    std::uint64_t busy = 0;
    for (const RecordedCalls* calls : queues) {
      const auto statistics = must(calls->queue().statistics(), *calls);
      busy += statistics.in_flight + statistics.delayed + statistics.moving;
    }
    return busy == 0;
  };
  test::wait_until("all leases, delays and moves have ended", is_quiet, 40s, 50ms);
}

void dump(const std::vector<RecordedCalls*>& queues, std::uint32_t number) {
  for (RecordedCalls* calls : queues) {
    ListOptions options{.max_messages = limits::page_max};
    for (bool more = true; more;) {
      const auto page = must(calls->queue().list(options), *calls);
      for (const auto& message : page.messages) calls->state(message.id, message.body, number);
      more = page.next.has_value();
      if (more) options.after = *page.next;
    }
  }
}

void kick_parked(RecordedCalls& calls) {
  for (;;) {
    const auto page = must(calls.queue().list({.status = MessageStatus::parked, .with_body = false}), calls);
    for (const auto& message : page.messages) calls.kick(message.id);
    if (page.messages.empty() && !page.next) return;
  }
}

void drain(RecordedCalls& calls, std::uint32_t max_messages) {
  for (int empty = 0; empty < 3;) {
    const auto received = calls.receive({.max_messages = max_messages, .visibility_timeout = 30s});
    calls.erase(received);
    empty = received.empty() ? empty + 1 : 0;
  }
  calls.drained();
}

}  // namespace peerq::crash
