#include "node/scheduler/mailbox.hpp"

#include <catch2/catch_test_macros.hpp>
#include <thread>
#include <vector>

namespace peerq::node {
namespace {

std::shared_ptr<Request> numbered(std::uint64_t number) {
  return make_command(engine::Purge{QueueId(number)});
}

std::vector<std::uint64_t> take_numbers(Mailbox& mailbox) {
  std::vector<std::uint64_t> out;
  mailbox.drain([&out](const RequestPointer& request) { out.push_back(request->queue.value); },
                [](Task&) { FAIL("no task was pushed"); });
  return out;
}

TEST_CASE("a mailbox returns its requests oldest first") {
  Mailbox mailbox;
  CHECK(take_numbers(mailbox).empty());
  for (std::uint64_t i = 0; i < 5; ++i) mailbox.push(numbered(i));
  CHECK(take_numbers(mailbox) == std::vector<std::uint64_t>{0, 1, 2, 3, 4});
  CHECK(mailbox.empty());
}

TEST_CASE("destroying a mailbox releases the requests left in it") {
  auto request = numbered(1);
  const std::weak_ptr<Request> weak = request;
  {
    Mailbox mailbox;
    mailbox.push(std::move(request));
    mailbox.push(numbered(2));
  }
  CHECK(weak.expired());
}

TEST_CASE("a mailbox filled by many threads keeps the order of each thread's requests") {
  constexpr std::uint64_t threads = 4;
  constexpr std::uint64_t each = 5'000;
  Mailbox mailbox;
  std::vector<std::jthread> producers;
  for (std::uint64_t t = 0; t < threads; ++t) {
    producers.emplace_back([&mailbox, t] {
      for (std::uint64_t i = 0; i < each; ++i) mailbox.push(numbered(t * each + i));
    });
  }
  std::vector<std::uint64_t> next(threads, 0);
  std::uint64_t seen = 0;
  while (seen < threads * each) {
    for (const std::uint64_t number : take_numbers(mailbox)) {
      REQUIRE(number % each == next[number / each]);
      ++next[number / each];
      ++seen;
    }
  }
}

}  // namespace
}  // namespace peerq::node
