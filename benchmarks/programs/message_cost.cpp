// Prints the processor time per message, in microseconds, of all threads of a node and its callers.
// It uses only the released API, so that tools/dev/compare_cpu.sh can build it with both versions.

#include <algorithm>
#include <chrono>
#include <condition_variable>
#include <cstdio>
#include <cstdlib>
#include <ctime>
#include <future>
#include <mutex>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "peerq/client.hpp"
#include "peerq/node.hpp"
#include "peerq/server.hpp"

namespace {

constexpr std::size_t messages = 300'000;
constexpr std::size_t outstanding_sends = 256;
constexpr std::uint32_t receive_batch = 128;

/// Also used in callbacks, which cannot throw.
template <class T>
T checked(peerq::Result<T> result) {
  if (result) return std::move(*result);
  std::fprintf(stderr, "message_cost: %s\n", result.error().text().c_str());
  std::_Exit(1);
}

void produce(const peerq::Queue& queue) {
  const std::string body(1024, 'x');
  std::mutex mutex;
  std::condition_variable changed;
  std::size_t answered = 0;
  const auto on_sent = [&](peerq::Result<peerq::Sent> sent) {
    checked(std::move(sent));
    const std::lock_guard lock(mutex);
    ++answered;
    changed.notify_one();
  };
  std::unique_lock lock(mutex);
  for (std::size_t sent = 0; sent < messages;) {
    changed.wait(lock, [&] { return sent < answered + outstanding_sends; });
    const std::size_t end = std::min(answered + outstanding_sends, messages);
    lock.unlock();
    for (; sent < end; ++sent) queue.send_async(body, {}, on_sent, peerq::RunOn::any_thread);
    lock.lock();
  }
  changed.wait(lock, [&] { return answered == messages; });
}

/// Each delete overlaps the next receive.
void consume(const peerq::Queue& queue) {
  using Deletes = peerq::Result<std::vector<peerq::Result<peerq::Deleted>>>;
  std::future<void> deleting;
  for (std::size_t received = 0; received < messages;) {
    const auto got = checked(queue.receive({.max_messages = receive_batch, .wait = std::chrono::seconds(1)}));
    if (got.empty()) continue;
    received += got.size();
    if (deleting.valid()) deleting.get();
    std::promise<void> deleted;
    deleting = deleted.get_future();
    auto on_deleted = [deleted = std::move(deleted)](Deletes results) mutable {
      for (auto& result : checked(std::move(results))) checked(std::move(result));
      deleted.set_value();
    };
    queue.erase_async(got, std::move(on_deleted), peerq::RunOn::any_thread);
  }
  deleting.get();
}

double microseconds_per_message(const peerq::Queue& queue, bool consumes) {
  const std::clock_t begin = std::clock();
  auto consumer = consumes ? std::async(std::launch::async, consume, queue) : std::future<void>();
  produce(queue);
  if (consumes) consumer.get();
  return 1e6 * static_cast<double>(std::clock() - begin) / CLOCKS_PER_SEC / messages;
}

double over_tcp(const peerq::Node& node, bool consumes) {
  const auto server = checked(peerq::Server::start(node, {"tcp://127.0.0.1:0"}, {.insecure = true}));
  auto client = checked(peerq::Client::connect(server.addresses()));
  return microseconds_per_message(checked(client.open_queue("bench")), consumes);
}

}  // namespace

int main(int count, char** words) {
  const std::vector<std::string_view> arguments(words + 1, words + count);
  if (arguments.size() != 3 || (arguments[1] != "embedded" && arguments[1] != "tcp") ||
      (arguments[2] != "sends" && arguments[2] != "lifecycle")) {
    std::fputs("usage: message_cost NEW_DIRECTORY embedded|tcp sends|lifecycle\n", stderr);
    return 2;
  }
  auto node = checked(peerq::Node::open({.data_dir = std::string(arguments[0])}));
  const peerq::Queue queue = checked(node.create_queue("bench"));
  const bool consumes = arguments[2] == "lifecycle";
  std::printf("%.2f\n",
              arguments[1] == "tcp" ? over_tcp(node, consumes) : microseconds_per_message(queue, consumes));
}
