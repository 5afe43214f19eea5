#include "harness/crash/backup_worker.hpp"

#include <fmt/format.h>

#include <fstream>
#include <vector>

#include "harness/history/body.hpp"
#include "peerq/node.hpp"

namespace peerq::crash {

namespace {

void send(const Queue& queue, std::uint64_t first, std::uint64_t count) {
  for (std::uint64_t number = first; number < first + count; number += 100) {
    std::vector<Message> batch;
    for (std::uint64_t i = 0; i < 100; ++i)
      batch.push_back({.body = history::make_body({1, number + i}, 1'000)});
    for (const auto& sent : queue.send_each(batch).value()) sent.value();
  }
}

}  // namespace

int run_backup_task(const Task& task) {
  const std::string& directory = task.at("directory");
  auto node =
      Node::open({.data_dir = directory + "/store", .memory_budget = limits::memory_budget_min}).value();
  const auto queue = node.create_queue("orders").value();
  send(queue, 1, backup_messages);
  std::ofstream(directory + "/filled") << "yes\n";
  if (task.arguments.contains("rate")) {
    const auto done = node.backup(directory + "/backup", {.bytes_per_second = task.number("rate")});
    fmt::print(stderr, "the backup ended: {}\n", done ? "complete" : done.error().text());
    return 1;
  }
  for (std::uint64_t number = backup_messages + 1;; number += 100) {
    send(queue, number, 100);
    for (const auto& delivery : queue.receive({.max_messages = 100}).value()) delivery.erase().value();
  }
}

}  // namespace peerq::crash
