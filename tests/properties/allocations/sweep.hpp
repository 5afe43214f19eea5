#pragma once
// Runs a scenario once for each of its allocations, which then fails, and checks what is left.

#include <array>
#include <atomic>
#include <cstdint>
#include <memory>
#include <new>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>

#include "peerq/peerq.hpp"
#include "support/failing_allocations.hpp"

namespace peerq::test {

/// One run of a scenario, in its own process. It records which messages the queue "orders" must hold. A
/// broken promise ends the process. **Thread** any.
class AllocationTrial {
 public:
  static constexpr int messages_max = 64;

  AllocationTrial(std::string directory, std::int64_t successes, std::int64_t failures)
      : directory_(std::move(directory)), successes_(successes), failures_(failures) {
    failing_.emplace(successes_, failures_);
  }

  [[noreturn]] static void violate(const char* what, const Error& error = {}) noexcept;

  /// Returns the value of a call, or nothing if it has failed or thrown because of the failed allocation.
  template <class Call, class Value = typename std::invoke_result_t<Call>::value_type>
  std::optional<Value> value_of(Call call) {
    std::optional<Value> value;
    attempt([&] {
      auto result = call();
      check(result.error());
      if (result) value.emplace(std::move(*result));
    });
    return value;
  }
  /// Returns false if `work` has thrown std::bad_alloc.
  template <class Work>
  static bool attempt(Work work) {
    try {
      work();
      return true;
    } catch (const std::bad_alloc&) {
      return false;
    }
  }
  /// Only the errors that an exception may cause are allowed, and only after one. A close may end calls too.
  void check(const Error& error) const noexcept;

  /// Makes an asynchronous call with a handler, and waits for its one answer unless the call throws. Returns
  /// whether the answer was a success.
  template <class Start>
  bool await_answer(Start start) {
    const auto answers = [] {
      const FailingAllocations::Exempt exempt;
      return std::make_shared<Answers>();
    }();
    const auto handler = [this, answers](const auto& result) {
      check(result.error());
      answers->is_success = result.has_value();
      if (++answers->count > 1) violate("a handler was called twice");
      answers->count.notify_all();
    };
    if (!attempt([&] { start(handler); })) return false;
    answers->count.wait(0);
    return answers->is_success;
  }

  /// For clients: a server that had no memory for an answer does not repeat it.
  void allow_timeouts() noexcept { may_time_out_ = true; }
  const std::string& directory() const noexcept { return directory_; }
  std::optional<Node> open(std::shared_ptr<HostExecutor> executor = nullptr);
  /// Opens the node and creates the queue before allocations begin to fail.
  std::optional<Node> open_undisturbed();
  /// The same with a queue whose one message has been written to the tables.
  std::optional<Node> reopen_undisturbed(const QueueOptions& options);
  std::optional<Queue> create(QueueService& service, const QueueOptions& options = {});
  void send(const Queue& queue, std::size_t bytes = 10);
  void send_async(const Queue& queue, RunOn where);
  /// Receives two messages, returns the first and deletes the second.
  void receive_and_settle(const Queue& queue);
  /// The message need not survive any more.
  void may_delete(std::string_view body) noexcept;
  /// Ends the failures if one has happened. The node must then store a message, or say that it has failed.
  void check_readiness(const Node& node, const Queue& queue);
  void close(QueueService& service);

  /// After the scenario: no file is still open. The directory opens, and has every message that was
  /// acknowledged and not deleted.
  void check_directory();

 private:
  enum class Fate : std::uint8_t { unknown, stored, deleted };
  struct Answers {
    std::atomic<int> count{0};
    std::atomic<bool> is_success{false};
  };

  std::atomic<Fate>& fate_of(std::string_view body) noexcept;
  std::string next_body(std::size_t bytes);

  const std::string directory_;
  const std::int64_t successes_;
  const std::int64_t failures_;
  std::optional<FailingAllocations> failing_;
  std::atomic<bool> may_time_out_{false};
  std::atomic<bool> is_closing_{false};
  std::atomic<int> sent_{0};
  std::array<std::atomic<Fate>, messages_max> fates_{};
};

/// A line for each descriptor and each memory map that this process has of a file below the directory.
std::string files_in_use(const std::string& directory);

using AllocationScenario = void (*)(AllocationTrial&);

/// Runs `scenario` with `failures` allocations in a row failing, for about `runs` evenly spaced positions.
/// The environment variable PEERQ_SWEEP_STRIDE sets their distance instead; 1 tries every allocation.
/// PEERQ_SEED chooses the first position. Returns a line for each run that went wrong.
std::string sweep_allocations(AllocationScenario scenario, std::int64_t failures, std::int64_t runs);

}  // namespace peerq::test
