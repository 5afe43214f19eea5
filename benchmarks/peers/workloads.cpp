#include "benchmarks/peers/workloads.hpp"

#include <fmt/format.h>
#include <unistd.h>

#include <thread>

#include "benchmarks/support/machine.hpp"

namespace peerq::bench::peers {

namespace {

constexpr std::size_t synced_file_bytes = 16 << 20;

template <class Operation>
Latencies time_repeatedly(double seconds, Operation operation) {
  Latencies latencies(1 << 16);
  const auto begin = Clock::now();
  do {
    const auto start = Clock::now();
    operation();
    latencies.add(Clock::now() - start);
  } while (seconds_since(begin) < seconds);
  return latencies;
}

/// Runs one side of the traffic. If it throws, the other side stops too.
void run_side(const std::function<void()>& side, Traffic& traffic) {
  try {
    side();
  } catch (const std::exception& error) {
    traffic.fail(error.what());
  }
}

Measurement with_costs(double rate, const Traffic& traffic, const MachineUse& before) {
  const MachineUse after = machine_use();
  const auto messages = static_cast<double>(traffic.sent());
  return {rate, 1e6 * (after.cpu_seconds - before.cpu_seconds) / messages,
          (after.written_bytes - before.written_bytes) / messages};
}

}  // namespace

// Polls, because RabbitMQ and NATS apply deletes after the consumer has moved on.
void expect_depth(Contender& contender, std::uint64_t expected) {
  const auto deadline = Clock::now() + stall_limit;
  for (std::uint64_t depth = 0; (depth = contender.depth()) != expected;) {
    if (Clock::now() > deadline) {
      throw CannotMeasure(fmt::format("the queue holds {} messages instead of {}", depth, expected));
    }
    std::this_thread::sleep_for(std::chrono::milliseconds(10));
  }
}

void verify_and_purge(Contender& contender, std::uint64_t sent) {
  expect_depth(contender, sent);
  contender.purge();
  expect_depth(contender, 0);
}

Measurement measure_latency(Contender& contender, double seconds) {
  const std::string body = random_body(default_body_bytes);
  Latencies latencies = time_repeatedly(seconds, [&] { contender.send(body); });
  verify_and_purge(contender, latencies.count());
  return {latencies.percentile_us(50)};
}

Measurement measure_sends(Contender& contender, double seconds) {
  const MachineUse before = machine_use();
  Traffic traffic(default_body_bytes, seconds);
  contender.produce(traffic);
  traffic.finish_sending();
  const Measurement rate = with_costs(traffic.send_rate(), traffic, before);
  verify_and_purge(contender, traffic.sent());
  return rate;
}

void run_producer_and_consumer(Contender& contender, Traffic& traffic) {
  run_producer_and_consumer(
      contender, traffic, [&] { contender.produce(traffic); }, [&] { contender.consume(traffic); });
}

void run_producer_and_consumer(Contender& contender, Traffic& traffic, const std::function<void()>& produce,
                               const std::function<void()>& consume) {
  std::thread consumer([&] { run_side(consume, traffic); });
  run_side(produce, traffic);
  traffic.finish_sending();
  consumer.join();
  (void)traffic.lifecycle_rate();  // Reports a failed run before the depth is checked.
  expect_depth(contender, 0);
}

Measurement measure_lifecycle(Contender& contender, double seconds) {
  const MachineUse before = machine_use();
  Traffic traffic(default_body_bytes, seconds);
  run_producer_and_consumer(contender, traffic);
  return with_costs(traffic.lifecycle_rate(), traffic, before);
}

SyncedFile::SyncedFile(const std::filesystem::path& parent, std::string_view name, std::size_t bytes)
    : folder_(parent, name),
      file_(std::fopen((folder_ / "file").c_str(), "we"), &std::fclose),
      piece_(random_body(bytes)) {
  if (!file_) throw CannotMeasure("cannot create a file in " + folder_.path().string());
  // Unlike `fallocate`, real writes leave no metadata for the timed syncs to update.
  for (std::size_t i = 0; i < synced_file_bytes / bytes; ++i) write_next();
  sync();
}

void SyncedFile::write_and_sync() {
  write_next();
  sync();
}

void SyncedFile::write_next() {
  if (offset_ + piece_.size() > synced_file_bytes) offset_ = 0;
  if (pwrite(fileno(file_.get()), piece_.data(), piece_.size(), static_cast<off_t>(offset_)) !=
      std::ssize(piece_)) {
    throw CannotMeasure("cannot write in " + folder_.path().string());
  }
  offset_ += piece_.size();
}

void SyncedFile::sync() {
  if (fdatasync(fileno(file_.get())) != 0) throw CannotMeasure("cannot sync in " + folder_.path().string());
}

Latencies measure_disk(const std::filesystem::path& parent, double seconds, std::size_t bytes) {
  SyncedFile file(parent, "disk", bytes);
  return time_repeatedly(seconds, [&] { file.write_and_sync(); });
}

void await_idle_machine(std::chrono::milliseconds limit) {
  for (const auto deadline = Clock::now() + limit; Clock::now() < deadline;) {
    const double before = machine_use().cpu_seconds;
    std::this_thread::sleep_for(std::chrono::milliseconds(50));
    if (machine_use().cpu_seconds - before < 0.015) return;  // The kernel counts in ticks of 10 ms.
  }
}

}  // namespace peerq::bench::peers
