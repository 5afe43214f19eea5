// The local suite: durable queues through the API in one process, against plain LMDB on the same disk.
// In-memory queues and the comparison with SQLite are in local_memory.cpp and local_sqlite.cpp.

#include "benchmarks/suites/local.hpp"

#include <string>
#include <vector>

#include "benchmarks/baselines/lmdb.hpp"
#include "benchmarks/baselines/sqlite_queue.hpp"
#include "benchmarks/support/load.hpp"
#include "benchmarks/support/many_sends.hpp"
#include "benchmarks/support/open_queue.hpp"
#include "benchmarks/support/session.hpp"

namespace peerq::bench {

namespace {

constexpr std::size_t kibibyte = 1024;

Latencies send_singly_to_sqlite(SqliteQueue& queue, std::size_t messages, const std::string& body) {
  Latencies out(messages);
  for (std::size_t i = 0; i < messages; ++i) {
    const auto begin = Clock::now();
    queue.send(body, 1);
    out.add(Clock::now() - begin);
  }
  return out;
}

/// The median latency of blocking sends on one thread, against one LMDB transaction with the same value. Also
/// reports one SQLite insert.
void run_send_one(Session& session) {
  const Case of{.suite = "local",
                .name = "send/durable/1KiB/outstanding=1",
                .unit = "us (p50)",
                .floor = "lmdb/commit/1KiB",
                .target = 0.9};
  if (!session.begins(of.name)) return;
  const auto& settings = session.settings();
  OpenQueue open({.parent = settings.data, .name = "local"});
  const ScratchFolder folder(settings.data, "floor");
  LmdbFloor floor(folder / "lmdb");
  SqliteFile file{folder / "queue.sqlite"};
  SqliteQueue sqlite(file);
  const std::string body(kibibyte, 'b');
  Rounds rounds(Kind::latency);
  std::vector<double> sqlite_p50;
  send_singly(open.queue(), 100);
  Latencies first = floor.append_singly(100, kibibyte);
  const std::size_t messages = settings.count_for(1e6 / first.percentile_us(50), 100, 200);
  for (std::size_t round = 0; round < settings.rounds(); ++round) {
    Latencies ours = send_singly(open.queue(), messages);
    Latencies bare = floor.append_singly(messages, kibibyte);
    sqlite_p50.push_back(send_singly_to_sqlite(sqlite, messages, body).percentile_us(50));
    rounds.add(ours.percentile_us(50), bare.percentile_us(50));
    rounds.add_percentiles(ours);
    open.queue().purge().value();
    floor.start_anew();
  }
  session.report(of, rounds, {{"sqlite_p50_us", median(sqlite_p50)}});
}

/// The rounds of a case whose floor repeats the commits that our log made in the same round.
class AgainstCommits {
 public:
  AgainstCommits(LmdbFloor& floor, std::size_t messages)
      : floor_(&floor), messages_(static_cast<double>(messages)) {}

  void add(double value, const Commits& commits) {
    rounds_.add(value, messages_ / floor_->append(commits));
    floor_->start_anew();
    in_values_.push_back(messages_ / floor_->append_in_values(commits, kibibyte));
    floor_->start_anew();
    batches_.push_back(messages_ / static_cast<double>(commits.sizes.size()));
    bytes_.push_back(static_cast<double>(commits.bytes()) / messages_);
  }

  Rounds& rounds() noexcept { return rounds_; }
  std::vector<std::pair<std::string, double>> beside() const {
    return {{"messages_per_commit", median(batches_)},
            {"log_bytes_per_message", median(bytes_)},
            {"floor_in_1KiB_values", median(in_values_)}};
  }

 private:
  LmdbFloor* floor_;
  double messages_;
  Rounds rounds_{Kind::rate};
  std::vector<double> in_values_;
  std::vector<double> batches_;
  std::vector<double> bytes_;
};

/// Four threads each keep 64 `send_async` calls in flight, whose handlers run on any thread.
void run_send_many(Session& session) {
  const Case of{.suite = "local",
                .name = "send/durable/1KiB/outstanding=256",
                .unit = "messages/s",
                .floor = "lmdb/append/same-bytes",
                .target = 0.7};
  if (!session.begins(of.name)) return;
  const auto& settings = session.settings();
  OpenQueue open({.parent = settings.data, .name = "local"});
  const ScratchFolder folder(settings.data, "floor");
  LmdbFloor floor(folder / "lmdb");
  ManySends many{.messages = 16'000};
  Latencies first(many.messages);
  many.messages = settings.count_for(send_many(open.queue(), many, first), many.threads, many.messages);
  AgainstCommits against(floor, many.messages);
  for (std::size_t round = 0; round < settings.rounds(); ++round) {
    open.log().take();
    Latencies latencies(many.messages);
    const double value = send_many(open.queue(), many, latencies);
    against.add(value, open.log().take());
    against.rounds().add_percentiles(latencies);
  }
  session.report(of, against.rounds(), against.beside());
}

/// Two producers and two consumers each keep four batches in flight. Every message is leased and deleted.
void run_lifecycle_durable(Session& session) {
  const Case of{.suite = "local",
                .name = "lifecycle/durable/1KiB/batch=32",
                .unit = "messages/s",
                .floor = "lmdb/append/same-bytes",
                .target = 0.5};
  if (!session.begins(of.name)) return;
  const auto& settings = session.settings();
  OpenQueue open({.parent = settings.data, .name = "local"});
  const ScratchFolder folder(settings.data, "floor");
  LmdbFloor floor(folder / "lmdb");
  Load load{.messages = 6'400,
            .body_bytes = kibibyte,
            .batch = 32,
            .producers = 2,
            .consumers = 2,
            .outstanding = 8};
  load.messages = settings.count_for(lifecycle_rate(open.queue(), load), load.batch, load.messages);
  AgainstCommits against(floor, load.messages);
  for (std::size_t round = 0; round < settings.rounds(); ++round) {
    open.log().take();
    const double value = lifecycle_rate(open.queue(), load);
    against.add(value, open.log().take());
  }
  session.report(of, against.rounds(), against.beside());
}

}  // namespace

void run_local_suite(Session& session) {
  run_send_one(session);
  run_send_many(session);
  run_lifecycle_durable(session);
  run_lifecycle_against_sqlite(session);
  run_lifecycle_memory(session);
  run_handoff_memory(session);
  run_local_features(session);
  session.finish_suite();
}

}  // namespace peerq::bench
