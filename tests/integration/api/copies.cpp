// Counts how often a body is copied between the sender and the log, and between the log and the receiver. The
// test program interposes its own memcpy, which the libraries then call too.

#include <dlfcn.h>

#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <cstdlib>
#include <cstring>
#include <map>
#include <string>

#include "integration/support/opened.hpp"

// The sanitizers have a memcpy of their own.
#ifndef _GLIBCXX_ASSERTIONS

namespace {

/// Of copies that can be parts of a large body.
std::atomic<std::uint64_t> copied_bytes{0};

using Copy = void*(void*, const void*, std::size_t);

void* count_copy(Copy* copy, void* to, const void* from, std::size_t size) {
  if (size >= 1024) copied_bytes.fetch_add(size, std::memory_order_relaxed);
  return copy(to, from, size);
}

}  // namespace

extern "C" __attribute__((visibility("default"))) void* memcpy(void* __restrict to,
                                                               const void* __restrict from,
                                                               std::size_t size) noexcept {
  static auto* const next = reinterpret_cast<Copy*>(dlsym(RTLD_NEXT, "memcpy"));
  return count_copy(next, to, from, size);
}
extern "C" __attribute__((visibility("default"))) void* memmove(void* to, const void* from,
                                                                std::size_t size) noexcept {
  static auto* const next = reinterpret_cast<Copy*>(dlsym(RTLD_NEXT, "memmove"));
  return count_copy(next, to, from, size);
}

namespace peerq::test {
namespace {

struct Copies {
  double sending = 0;
  double receiving = 0;
};

/// The message is made, becomes a part of an entry, and LMDB takes that into its pages. What is received is a
/// part of what was sent or came. Beside that a frame is put together in the process, or goes through the
/// shared memory; OpenSSL copies each record on both sides, and what a full socket leaves over.
const std::map<std::string, Copies, std::less<>> copies_most = {
    {"node", {3, 0}}, {"spread", {3, 0}}, {"inproc", {4, 1}}, {"shm", {5, 2}},
    {"tcp", {3, 0}},  {"tls", {7, 4}},    {"host", {3, 0}}};

TEST_CASE("api copies: a body is copied no more often than its way takes", "[api][ways][every_way]") {
  const char* const way = std::getenv("PEERQ_TEST_WAY");  // NOLINT(concurrency-mt-unsafe)
  const Copies& most = copies_most.at(way == nullptr ? "node" : way);
  Opened opened;
  const Queue queue = opened.create("bodies", {.max_message_size = 1024 * 1024});
  const std::string body(768 * 1024, 'b');
  auto copies = [&, before = copied_bytes.load()]() mutable {
    const double now = static_cast<double>(copied_bytes.load() - before) / static_cast<double>(body.size());
    before = copied_bytes.load();
    return now;
  };
  queue.send("the way is open").value();
  queue.receive_and_delete().value();
  copies();
  queue.send(body).value();
  const double sending = copies();
  const auto received = queue.receive().value();
  const double receiving = copies();
  CAPTURE(sending, receiving);
  REQUIRE(received.size() == 1);
  CHECK(received.front().body() == body);
  CHECK(sending >= 3);  // or nothing was counted
  // Of a frame, what came with its head may be moved once more.
  CHECK(sending < most.sending + 0.4);
  CHECK(receiving < most.receiving + 0.4);
}

}  // namespace
}  // namespace peerq::test

#endif
