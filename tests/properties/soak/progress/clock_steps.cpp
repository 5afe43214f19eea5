#include "clock_steps.hpp"

#include <array>
#include <chrono>
#include <filesystem>
#include <type_traits>

#include "clocks.hpp"
#include "support/random.hpp"

namespace peerq::progress {

namespace {

using namespace std::chrono_literals;

class ClockSteps {
 public:
  ClockSteps(CheckedNode& node, const std::string& directory, std::uint64_t seed)
      : node_(node), directory_(directory), random_(seed) {}

  void run() {
    if (!node_.open(directory_, 0)) return;
    require("create_queue", [&] { return node_.node().create_queue("steps", {.retention = 48h}); });
    for (int round = 0; round < 3 && node_.ledger().violation().empty(); ++round) {
      const std::chrono::milliseconds step = step_clock();
      require("purge", [&] { return queue().purge(); });
      send("kept", {});
      send("delayed", {.delay = 24h});
      apply_remedy(step);
      send("due", {.deliver_at = std::chrono::system_clock::now() - 1s});
      const QueueStatistics counts = require("statistics", [&] { return queue().statistics(); });
      if (counts.ready == 2 && counts.delayed == 1) continue;
      node_.ledger().violate("after a clock step of {} h, {} of 2 new messages are ready and {} of 1 delayed",
                             step / 1h, counts.ready, counts.delayed);
    }
    node_.close();
  }

 private:
  template <class Call>
  auto require(const char* name, Call call) -> std::remove_cvref_t<decltype(call().value())> {
    return node_.call(name, Space::not_needed, call).value();
  }
  Queue queue() { return node_.node().open_queue("steps").value(); }
  void send(const char* body, const SendOptions& options) {
    require("send", [&] { return queue().send(body, options); });
  }

  std::chrono::milliseconds step_clock() {
    constexpr std::array<std::chrono::hours, 6> steps{2h, -2h, 72h, -72h, 365 * 24h, -365 * 24h};
    const std::chrono::milliseconds step = steps.at(random_.below(steps.size()));
    move_clock(step);
    return step;
  }

  /// The node is either running or closed at that moment.
  void move_clock(std::chrono::milliseconds step) {
    const bool is_closed = random_.chance(1, 3);
    if (is_closed) node_.close();
    error_ += step;
    set_wall_clock_error(error_);
    if (is_closed) node_.open(directory_, 0);
  }

  void apply_remedy(std::chrono::milliseconds step) {
    switch (random_.below(4)) {
      case 0: node_.node().confirm_clock(); break;
      case 1: move_clock(-step); break;
      case 2:
        node_.close();
        std::filesystem::remove(directory_ + "/CLOCK");
        node_.open(directory_, 0);
        break;
      default: break;
    }
  }

  CheckedNode& node_;
  const std::string& directory_;
  test::Random random_;
  std::chrono::milliseconds error_{0};
};

}  // namespace

void check_clock_steps(CheckedNode& node, const std::string& directory, std::uint64_t seed) {
  ClockSteps(node, directory, seed).run();
}

}  // namespace peerq::progress
