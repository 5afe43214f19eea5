#include "benchmarks/peers/own_cases.hpp"

#include <fmt/format.h>

#include <atomic>

#include "benchmarks/peers/peerq_contender.hpp"
#include "benchmarks/peers/workloads.hpp"
#include "benchmarks/support/machine.hpp"
#include "benchmarks/support/scratch.hpp"
#include "benchmarks/support/varied.hpp"
#include "peerq/node.hpp"

namespace peerq::bench::peers {

namespace {

/// Counts the checkpoints of the shard that holds durable queues.
class CheckpointCounter final : public Observer {
 public:
  void event(NodeEvent event, std::string_view subject, std::uint64_t count) noexcept override {
    if (event == NodeEvent::checkpoint_done && subject == "data") count_ += count;
  }
  std::uint64_t count() const noexcept { return count_; }

 private:
  std::atomic<std::uint64_t> count_{0};
};

/// The result of one lifecycle run with small messages.
struct SmallRun {
  double rate = 0;
  double bytes_per_message = 0;
};

/// Uses a new node. The bytes include its close, so that work which a checkpoint would do later is counted.
/// The figure is the growth of `write_bytes` in /proc/self/io.
SmallRun run_small(const Settings& settings, const QueueOptions& options, const VaryMessage& vary) {
  const ScratchFolder folder(settings.data, "peerq");
  Node node = Node::open({.data_dir = (folder / "data").string()}).value();
  PeerqContender contender(node.create_queue("bench", options).value(), vary);
  await_idle_machine();
  const std::uint64_t before = bytes_written();
  Traffic traffic(/*body_bytes=*/100, /*seconds=*/6);
  run_producer_and_consumer(contender, traffic);
  node.close(std::chrono::minutes(1)).value();
  return {traffic.lifecycle_rate(),
          static_cast<double>(bytes_written() - before) / static_cast<double>(traffic.sent())};
}

void set_random_id(std::uint64_t number, SendOptions& options) { write_id(number, options.deduplication_id); }

void report_rate(Session& session, const char* name, double target, const std::vector<SmallRun>& runs,
                 const std::vector<SmallRun>& plain) {
  Rounds rounds(Kind::rate);
  std::vector<double> bytes;
  for (std::size_t i = 0; i < runs.size(); ++i) {
    rounds.add(runs[i].rate, plain[i].rate);
    bytes.push_back(runs[i].bytes_per_message);
  }
  session.report(
      {.suite = "peers", .name = name, .unit = "messages/s", .floor = "plain queue", .target = target},
      rounds, {{"bytes_per_message", median(bytes)}});
}

/// On tmpfs the kernel counts no written bytes, and the case is skipped.
void report_bytes(Session& session, const char* name, double limit, const std::vector<SmallRun>& runs) {
  Rounds rounds(Kind::latency);
  for (const SmallRun& run : runs) rounds.add(run.bytes_per_message, limit);
  if (rounds.value() < 1) {
    fmt::print(stderr, "bench: skipped {}: the kernel counts no writes on this file system\n", name);
    return;
  }
  session.report({.suite = "peers", .name = name, .unit = "bytes/message", .floor = "limit", .target = 1},
                 rounds);
}

}  // namespace

void set_random_id_and_group(std::uint64_t number, SendOptions& options) {
  set_random_id(number, options);
  write_id(mixed(number) % 100'000, options.group_id);
}

/// One run without a consumer, so the checkpoints write every body. The disk's own percentiles show how much
/// of the tail is the machine's.
void run_tail_latency(Session& session) {
  const Case of{.suite = "peers",
                .name = "embedded/tail-latency",
                .unit = "us (p99.9)",
                .floor = "10 times the median",
                .target = 1};
  if (!session.begins(of.name)) return;
  const Settings& settings = session.settings();
  const auto min_seconds = static_cast<double>(settings.scaled(8, 40));
  const std::uint64_t min_checkpoints = settings.scaled(3, 10);
  Latencies disk = measure_disk(settings.data, min_seconds / 4);

  const ScratchFolder folder(settings.data, "peerq");
  const auto checkpoints = std::make_shared<CheckpointCounter>();
  Node node = Node::open({.data_dir = (folder / "data").string(), .observer = checkpoints}).value();
  const Queue queue = node.create_queue("bench").value();
  const std::string body = random_body(default_body_bytes);
  Latencies sends(1 << 20);
  const std::uint64_t earlier = checkpoints->count();
  const auto begin = Clock::now();
  while (seconds_since(begin) < min_seconds || checkpoints->count() < earlier + min_checkpoints) {
    if (seconds_since(begin) > 20 * min_seconds) {
      throw CannotMeasure(
          fmt::format("{} sends caused fewer than {} checkpoints", sends.count(), min_checkpoints));
    }
    const auto start = Clock::now();
    queue.send(body).value();
    sends.add(Clock::now() - start);
  }
  const std::uint64_t seen = checkpoints->count() - earlier;
  if (queue.statistics().value().ready != sends.count()) throw CannotMeasure("a message was lost");
  node.close(std::chrono::minutes(1)).value();

  Rounds rounds(Kind::latency);
  rounds.add(sends.percentile_us(99.9), 10 * sends.percentile_us(50));
  rounds.add_percentiles(sends);
  session.report(of, rounds,
                 {{"max_us", sends.percentile_us(100)},
                  {"sends", static_cast<double>(sends.count())},
                  {"checkpoints", static_cast<double>(seen)},
                  {"disk_p50_us", disk.percentile_us(50)},
                  {"disk_p999_us", disk.percentile_us(99.9)}});
}

void run_small_messages(Session& session) {
  constexpr const char* ids_rate = "100B/deduplication/lifecycle";
  constexpr const char* fifo_rate = "100B/fifo/lifecycle";
  constexpr const char* plain_bytes = "100B/plain/bytes-written";
  constexpr const char* fifo_bytes = "100B/fifo/bytes-written";
  const bool wants_ids_rate = session.begins(ids_rate);
  const bool wants_fifo_rate = session.begins(fifo_rate);
  const bool wants_plain_bytes = session.begins(plain_bytes);
  const bool wants_fifo_bytes = session.begins(fifo_bytes);

  // The cases share their runs, because each is long.
  const Settings& settings = session.settings();
  std::vector<SmallRun> ids;
  std::vector<SmallRun> plain;
  std::vector<SmallRun> fifo;
  for (std::size_t round = 0; round < settings.scaled(1, 5); ++round) {
    if (wants_ids_rate) ids.push_back(run_small(settings, {}, set_random_id));
    if (wants_ids_rate || wants_fifo_rate || wants_plain_bytes) plain.push_back(run_small(settings, {}, {}));
    if (wants_fifo_rate || wants_fifo_bytes) {
      fifo.push_back(run_small(settings, {.type = QueueType::fifo}, set_random_id_and_group));
    }
  }
  if (wants_ids_rate) report_rate(session, ids_rate, 0.75, ids, plain);
  if (wants_fifo_rate) report_rate(session, fifo_rate, 0.5, fifo, plain);
  if (wants_plain_bytes) report_bytes(session, plain_bytes, 700, plain);
  if (wants_fifo_bytes) report_bytes(session, fifo_bytes, 3'000, fifo);
}

}  // namespace peerq::bench::peers
