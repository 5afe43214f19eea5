// A pipeline of transactions through small queues that block, with real threads and files (S94, S112).

#include <algorithm>
#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <numeric>
#include <string>
#include <vector>

#include "integration/support/forked_process.hpp"
#include "integration/support/opened.hpp"
#include "peerq/peerq.hpp"
#include "support/eventually.hpp"

namespace peerq::test {
namespace {

/// Jobs go from `input` through `narrow` to `output`. The second stage is the slower one.
struct StagedPipeline {
  static constexpr int jobs = 200;

  QueueService& service;
  bool waits;
  QueueType type = QueueType::standard;
  Milliseconds lease = 1h;
  Queue dead = declare("dead", {});
  Queue input = declare("input", {.max_receives = 3, .dead_letter_queue = "dead"});
  Queue narrow = declare("narrow", bounded());
  Queue output = declare("output", {});

  static QueueDeclaration bounded() {
    QueueDeclaration options{.max_receives = 3, .dead_letter_queue = "dead"};
    options.max_messages = 16;
    options.overflow = Overflow::block;
    return options;
  }
  Queue declare(std::string_view name, QueueDeclaration options) const {
    options.type = type;
    if (name != "dead") options.beside = "dead";
    return service.declare_queue(name, options).value();
  }
  SendOptions in_group() const { return {.group_id = type == QueueType::fifo ? "all" : ""}; }

  void fill() const {
    std::vector<Message> messages;
    messages.reserve(jobs);
    for (int job = 0; job < jobs; ++job) messages.push_back({std::to_string(job), in_group()});
    input.send_each(messages).value();
  }
  Consumer stage(const Queue& from, const Queue& to, std::uint32_t concurrency) const {
    const ConsumerOptions options{.concurrency = concurrency, .prefetch = 2, .visibility_timeout = lease};
    return {from, options, [this, to](const Delivery& job) {
              const auto step = Transaction().erase(job).send(to, std::string(job.body()), in_group());
              service.transact(step, {.timeout = 1h, .wait_for_room = waits}).value();
            }};
  }
  /// Fails only if no job gets through for a long time.
  bool reaches(std::uint64_t count) const {
    const auto finished = [this] { return output.statistics().value().ready; };
    for (std::uint64_t seen = finished(); seen < count; seen = finished()) {
      if (!eventually([&] { return finished() > seen; })) return false;
    }
    return true;
  }
  void finish_and_check() const {
    {
      const Consumer first = stage(input, narrow, 4);
      const Consumer second = stage(narrow, output, 1);
      REQUIRE(reaches(jobs));
    }
    const auto results = output.receive({.max_messages = 2 * jobs}).value();
    std::vector<int> seen;
    seen.reserve(results.size());
    for (const Delivery& result : results) seen.push_back(std::stoi(std::string(result.body())));
    if (type == QueueType::standard) std::ranges::sort(seen);
    std::vector<int> expected(jobs);
    std::iota(expected.begin(), expected.end(), 0);
    CHECK(seen == expected);
    CHECK(dead.statistics().value().ready == 0);
  }
};

TEST_CASE("api stages: all jobs pass a narrow queue, and a clean stop costs no attempt (S94, S112)",
          "[api][ways]") {
  Opened opened;
  const bool waits = GENERATE(false, true);
  const QueueType type = GENERATE(QueueType::standard, QueueType::fifo);
  CAPTURE(waits, type);
  const StagedPipeline pipeline{opened.node, waits, type};
  pipeline.fill();
  Consumer first = pipeline.stage(pipeline.input, pipeline.narrow, 4);
  REQUIRE(eventually([&] { return first.statistics().handled >= (waits ? 16 : 20); }));
  first.stop(1h);
  CHECK(first.statistics().failed == 0);
  const auto returned = pipeline.input.receive({.max_messages = 10, .wait = wait_limit}).value();
  for (const Delivery& job : returned) CHECK(job.receive_count() == 1);
  pipeline.input.release(returned).value();
  pipeline.finish_and_check();
}

TEST_CASE("api stages: a killed pipeline loses and repeats no job (S76, S112)", "[api][kill]") {
  const bool waits = GENERATE(false, true);
  const TemporaryDirectory directory;
  const NodeOptions options{.data_dir = directory.inside("data")};
  const SharedWithForks<std::atomic<bool>> was_killed;
  ForkedProcess worker([&] {
    Node node = Node::open(options).value();
    const StagedPipeline pipeline{node, waits, QueueType::standard, stall_proof_lease};
    pipeline.fill();
    const Consumer first = pipeline.stage(pipeline.input, pipeline.narrow, 4);
    const Consumer second(
        pipeline.narrow, {.visibility_timeout = stall_proof_lease}, [&](const Delivery& job) {
          node.transact(Transaction().erase(job).send(pipeline.output, std::string(job.body()))).value();
          *was_killed = job.body() == "60";
          if (*was_killed) ::kill(::getpid(), SIGKILL);
        });
    pipeline.reaches(StagedPipeline::jobs);
  });
  REQUIRE_FALSE(worker.succeeds());
  REQUIRE(*was_killed);
  Node node = Node::open(options).value();
  StagedPipeline{node, waits}.finish_and_check();
  node.close().value();
}

}  // namespace
}  // namespace peerq::test
