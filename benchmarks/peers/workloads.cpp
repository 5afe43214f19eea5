#include "benchmarks/peers/workloads.hpp"

#include <fmt/format.h>
#include <unistd.h>

#include <cstdio>
#include <thread>

#include "benchmarks/support/machine.hpp"
#include "benchmarks/support/scratch.hpp"

namespace peerq::bench::peers {

namespace {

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

/// Polls, because RabbitMQ and NATS apply deletes after the consumer has moved on.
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

/// Runs one side of the traffic. If it throws, the other side stops too.
void run_side(Contender& contender, void (Contender::*side)(Traffic&), Traffic& traffic) {
  try {
    (contender.*side)(traffic);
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
  std::thread consumer([&] { run_side(contender, &Contender::consume, traffic); });
  run_side(contender, &Contender::produce, traffic);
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

Latencies measure_disk(const std::filesystem::path& parent, double seconds, std::size_t bytes) {
  constexpr std::size_t file_bytes = 16 << 20;
  const ScratchFolder folder(parent, "disk");
  const std::unique_ptr<std::FILE, int (*)(std::FILE*)> file(std::fopen((folder / "file").c_str(), "we"),
                                                             &std::fclose);
  if (!file) throw CannotMeasure("cannot create a file in " + folder.path().string());
  const std::string body = random_body(bytes);
  const int descriptor = fileno(file.get());
  std::size_t offset = 0;
  const auto write_next = [&] {
    if (pwrite(descriptor, body.data(), body.size(), static_cast<off_t>(offset)) != std::ssize(body)) {
      throw CannotMeasure("cannot write in " + folder.path().string());
    }
    offset = (offset + body.size()) % file_bytes;
  };
  const auto sync = [&] {
    if (fdatasync(descriptor) != 0) throw CannotMeasure("cannot sync in " + folder.path().string());
  };
  // Unlike `fallocate`, real writes leave no metadata for the timed syncs to update.
  for (std::size_t i = 0; i < file_bytes / body.size(); ++i) write_next();
  sync();
  return time_repeatedly(seconds, [&] {
    write_next();
    sync();
  });
}

void await_idle_machine() {
  for (int attempt = 0; attempt < 20; ++attempt) {
    const double before = machine_use().cpu_seconds;
    std::this_thread::sleep_for(std::chrono::milliseconds(50));
    if (machine_use().cpu_seconds - before < 0.015) return;  // The kernel counts in ticks of 10 ms.
  }
}

}  // namespace peerq::bench::peers
