#include "properties/allocations/sweep.hpp"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <set>

#include "api/ending_nodes.hpp"
#include "integration/support/child_process.hpp"
#include "support/environment.hpp"
#include "support/eventually.hpp"
#include "support/failing_allocations.ipp"
#include "support/net/process_facts.hpp"
#include "support/sanitized.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {
namespace {

constexpr char first_message = '0';
/// A run that hangs ends with SIGALRM.
constexpr unsigned run_seconds_max = 2 * wait_limit.count();
constexpr std::size_t problems_max = 5;

/// Returns the number of allocations of the run, or what went wrong.
std::string run_trial(AllocationScenario scenario, std::int64_t successes, std::int64_t failures) {
  const TemporaryDirectory directory;
  return in_child([&] {
    std::signal(SIGABRT, SIG_DFL);  // Catch2 would report it from the child too
    ::alarm(run_seconds_max);
    AllocationTrial trial(directory.inside("data"), successes, failures);
    scenario(trial);
    FailingAllocations::stop();
    const std::int64_t count = FailingAllocations::count();
    trial.check_directory();
    return std::to_string(count);
  });
}

bool is_count(const std::string& text) {
  return !text.empty() && text.find_first_not_of("0123456789") == std::string::npos;
}

}  // namespace

void AllocationTrial::violate(const char* what, const Error& error) noexcept {
  FailingAllocations::stop();
  fmt::print(stderr, "{}: {}\n", what, error.text());
  std::abort();
}

void AllocationTrial::check(const Error& error) const noexcept {
  constexpr std::array allowed{errc::node_failed, errc::outcome_unknown, errc::limit_exceeded,
                               errc::unreachable, errc::closed};
  if (error == errc::ok || (is_closing_ && (error == errc::closed || error == errc::outcome_unknown))) return;
  const bool is_allowed =
      std::ranges::contains(allowed, error.code) || (may_time_out_ && error == errc::timeout);
  if (!FailingAllocations::has_failed() || !is_allowed) violate("unexpected error", error);
}

std::optional<Node> AllocationTrial::open(std::shared_ptr<HostExecutor> executor) {
  is_closing_ = false;
  return value_of([&] {
    NodeOptions options{.data_dir = directory_};
    options.memory_budget = limits::memory_budget_min;
    options.executor = std::move(executor);
    options.call_timeout = wait_limit;
    return Node::open(options);
  });
}

std::optional<Node> AllocationTrial::open_undisturbed() {
  failing_.reset();
  auto node = open();
  if (!node || !create(*node)) violate("the node does not start");
  failing_.emplace(successes_, failures_);
  return node;
}

std::optional<Node> AllocationTrial::reopen_undisturbed(const QueueOptions& options) {
  failing_.reset();
  auto node = open();
  send(create(node.value(), options).value());
  close(*node);
  node.reset();
  node = open();
  if (!node || !node->open_queue("orders").value().statistics()) violate("the node does not start");
  failing_.emplace(successes_, failures_);
  return node;
}

std::optional<Queue> AllocationTrial::create(QueueService& service, const QueueOptions& options) {
  QueueOptions with_short_leases = options;
  with_short_leases.visibility_timeout = 100ms;
  with_short_leases.max_message_size = 1024 * 1024;
  return value_of([&] { return service.create_queue("orders", with_short_leases); });
}

std::atomic<AllocationTrial::Fate>& AllocationTrial::fate_of(std::string_view body) noexcept {
  return fates_[static_cast<std::size_t>(body.front() - first_message)];
}

std::string AllocationTrial::next_body(std::size_t bytes) {
  const FailingAllocations::Exempt exempt;
  const int number = sent_++;
  if (number >= messages_max) violate("the scenario sends too many messages");
  std::string body(bytes, static_cast<char>(first_message + number));
  return body;
}

void AllocationTrial::send(const Queue& queue, std::size_t bytes) {
  const std::string body = next_body(bytes);
  if (value_of([&] { return queue.send(body); })) fate_of(body) = Fate::stored;
}

void AllocationTrial::send_async(const Queue& queue, RunOn where) {
  const std::string body = next_body(10);
  if (await_answer([&](const auto& handler) { queue.send_async(body, {}, handler, where); }))
    fate_of(body) = Fate::stored;
}

void AllocationTrial::may_delete(std::string_view body) noexcept { fate_of(body) = Fate::unknown; }

void AllocationTrial::receive_and_settle(const Queue& queue) {
  const auto received = value_of([&] { return queue.receive({.max_messages = 2}); });
  if (!received || received->empty()) return;
  // The lease is short, so either call may come too late.
  attempt([&] { (void)received->front().nack({.delay = 0ms}); });
  const Delivery& last = received->back();
  may_delete(last.body());
  attempt([&] {
    if (last.erase()) fate_of(last.body()) = Fate::deleted;
  });
}

void AllocationTrial::check_readiness(const Node& node, const Queue& queue) {
  if (!FailingAllocations::has_failed()) return;
  FailingAllocations::stop();
  const std::string body = next_body(10);
  const auto sent = queue.send(body);
  if (sent) {
    fate_of(body) = Fate::stored;
  } else if (sent.error() != errc::node_failed || node.readiness().ready) {
    violate("a send fails, but the node has not failed", sent.error());
  }
}

void AllocationTrial::close(QueueService& service) {
  is_closing_ = true;
  attempt([&] { check(service.close(wait_limit).error()); });
}

void AllocationTrial::check_directory() {
  // On a busy machine, a destroyed node releases its files in the background.
  if (!eventually([] { return !peerq::detail::EndingNodes::any(); })) violate("a node does not end");
  if (const std::string files = files_in_use(directory_); !files.empty())
    violate(("files are still in use:\n" + files).c_str());
  auto node = Node::open({.data_dir = directory_});
  if (!node) violate("the directory does not open", node.error());
  std::set<const std::atomic<Fate>*> missing;
  for (const auto& fate : fates_) {
    if (fate == Fate::stored) missing.insert(&fate);
  }
  const auto queue = node->open_queue("orders");
  if (!queue && (!missing.empty() || queue.error() != errc::queue_not_found))
    violate("the queue is lost", queue.error());
  for (bool has_more = queue.has_value(); has_more;) {
    const auto received =
        queue->receive_and_delete({.max_messages = messages_max, .wait = missing.empty() ? 0s : wait_limit})
            .value();
    if (received.empty() && !missing.empty()) violate("an acknowledged message is lost");
    for (const Delivery& delivery : received) {
      if (fate_of(delivery.body()) == Fate::deleted) violate("a deleted message has come back");
      missing.erase(&fate_of(delivery.body()));
    }
    has_more = !received.empty();
  }
}

std::string files_in_use(const std::string& directory) {
  const std::string prefix = std::filesystem::weakly_canonical(directory).string() + "/";
  std::string files;
  for (const std::string& path : open_files()) {
    if (path.starts_with(prefix)) files += fmt::format("descriptor of {}\n", path);
  }
  std::ifstream maps("/proc/self/maps");
  for (std::string line; std::getline(maps, line);) {
    if (const std::size_t at = line.find(prefix); at != std::string::npos)
      files += fmt::format("map of {}\n", line.substr(at));
  }
  return files;
}

std::string sweep_allocations(AllocationScenario scenario, std::int64_t failures, std::int64_t runs) {
  const std::string undisturbed = run_trial(scenario, FailingAllocations::all, 1);
  if (!is_count(undisturbed)) return "without a failure: " + undisturbed;
  const std::int64_t count = std::stoll(undisturbed);
  const auto stride = static_cast<std::int64_t>(
      number_from_environment("PEERQ_SWEEP_STRIDE", 1 + count / (is_sanitized ? runs / 4 : runs)));
  const auto first = static_cast<std::int64_t>(number_from_environment("PEERQ_SEED", stride / 2) % stride);
  std::string problems;
  for (std::int64_t successes = first; successes < count; successes += stride) {
    const std::string result = run_trial(scenario, successes, failures);
    if (!is_count(result)) problems += fmt::format("allocation {} of {}: {}\n", successes, count, result);
    if (static_cast<std::size_t>(std::ranges::count(problems, '\n')) == problems_max) break;
  }
  return problems;
}

}  // namespace peerq::test
