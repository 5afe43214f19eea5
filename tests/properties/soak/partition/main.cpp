// Servers and clients in network namespaces, under network, process and disk faults.
//
// The namespaces have no connection to the machine's network, and end with the program. Each trial applies
// one fault (faults.cpp, availability.cpp) to a new cluster of three or five servers, over tcp or tls, under
// the load of three clients (workload.hpp). A seed fixes the clusters and the durations of the faults, but
// not the timing of the processes.
//
// Besides a fault's own checks, these are violations. The trial's logs, histories and data are then kept.
// - A message is lost, stored twice, altered, leased twice at once, delivered after its delete, or delivered
//   out of call order. A send that failed must not be stored; one with an unknown outcome must be absent or
//   in order.
// - A stream has no acknowledged send for longer than `gap_limit`, during the fault or after it. It is
//   excused until the repair only if its client can reach none of its shards (reachability.hpp).
// - A process dies, a server does not catch up after the repair, or the servers' states differ.
// - A replica is lost or rebuilt, or the shards do not settle with three reachable replicas each.

#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <filesystem>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "faults.hpp"
#include "harness/crash/soak_program.hpp"
#include "harness/partition/waiting.hpp"
#include "support/sandbox.hpp"
#include "support/temporary_directory.hpp"
#include "trial.hpp"
#include "workload.hpp"

namespace peerq::partition {

namespace {

struct Options {
  std::uint64_t cycles = 1;
  std::uint64_t runs = 2;
  std::vector<std::string> faults;
  std::size_t peers = 0;
  std::optional<bool> tmpfs;
  std::optional<unsigned> pause_ms;
};

void add_options(CLI::App& app, Options& options) {
  for (const Fault& fault : all_faults()) options.faults.push_back(fault.name);
  app.add_option("--cycles", options.cycles, "how often all chosen faults are run")
      ->check(CLI::PositiveNumber);
  app.add_option("--runs", options.runs, "clusters for each fault in a cycle; 4 covers every kind")
      ->check(CLI::PositiveNumber);
  app.add_option("--faults", options.faults, "names, separated by commas; default: all")
      ->delimiter(',')
      ->check(CLI::IsMember(std::vector(options.faults)));
  app.add_option("--peers", options.peers, "servers in a cluster; default: both sizes")
      ->check(CLI::IsMember({3, 5}));
  app.add_option(
      "--tmpfs", options.tmpfs,
      "1 keeps the data in memory, where a busy disk cannot delay it; default: for the blocking load");
  app.add_option("--pause-ms", options.pause_ms,
                 "between two sends of the blocking load; 0 saturates the machine");
}

/// The first two repetitions of a fault cover both sizes and both transports, and four cover all pairs.
ClusterShape shape_for(std::uint64_t offset, std::uint64_t repetition) {
  return {.servers = (offset + repetition) % 2 == 0 ? 3U : 5U,
          .scheme = (offset / 2 + repetition + repetition / 2) % 2 == 0 ? "tcp" : "tls"};
}

/// Runs trials, and prints and sums up their results.
class Soak {
 public:
  Soak(const crash::SoakProgram& program, const Options& options) : program_(program), options_(options) {}

  void run_cycle(std::uint64_t cycle) {
    for (std::size_t index = 0; index < all_faults().size(); ++index) {
      if (!std::ranges::contains(options_.faults, all_faults()[index].name)) continue;
      for (std::uint64_t run = 0; run < options_.runs; ++run) run_one(index, cycle * options_.runs + run);
    }
  }

  int finish(bool complete) const {
    return program_.finish(
        fmt::format("trials {} acknowledged {} longest_gap_ms {}", trials_, acknowledged_, longest_gap_ms_),
        violations_, complete);
  }

 private:
  void run_one(std::size_t index, std::uint64_t repetition) {
    Fault fault = all_faults()[index];
    if (fault.load.blocks && options_.pause_ms) fault.load.pause = Duration(*options_.pause_ms);
    ClusterShape shape = shape_for(program_.seed() + index, repetition);
    if (options_.peers != 0) shape.servers = options_.peers;
    if (fault.shape) shape = *fault.shape;
    const std::string title = fmt::format("{:<23} {} {}", fault.name, shape.servers, shape.scheme);
    // All servers share this machine's disk, so rates on it would measure only that.
    test::TemporaryDirectory& scratch = options_.tmpfs.value_or(fault.load.blocks) ? in_memory_ : on_disk_;
    const std::string directory =
        fmt::format("{}/{}", std::filesystem::absolute(scratch.path()).string(), ++trials_);
    program_.progress(title);
    TrialResult result;
    try {
      result = run_trial(fault, shape, directory, {program_.seed(), repetition << 8 | index});
    } catch (const Interrupted&) {
      --trials_;
      std::filesystem::remove_all(directory);
      throw;
    } catch (const std::exception&) {
      // The message names a log in the directory.
      if (!was_signalled()) scratch.keep();
      throw;
    }
    report(title, result);
    if (!result.violations.empty() && scratch.keep()) {
      program_.say(fmt::format("  logs, histories and data are kept in {}", directory));
      program_.say(fmt::format("  repeat: ./run soak --only partition --faults {} --seed {} --runs {}{}",
                               fault.name, program_.seed(), repetition + 1,
                               options_.peers != 0 ? fmt::format(" --peers {}", options_.peers) : ""));
    } else {
      std::filesystem::remove_all(directory);
    }
  }

  void report(const std::string& title, const TrialResult& result) {
    constexpr std::size_t shown_max = 8;
    program_.say(fmt::format(
        "{}  longest_gap_ms {:>5} acknowledged {:>5} unacknowledged {:>4} elections {}{}", title,
        result.longest_gap_ms, result.acknowledged, result.unacknowledged, result.elections, result.notes));
    const std::size_t count = result.violations.size();
    for (std::size_t i = 0; i < std::min(count, shown_max); ++i)
      program_.say("  violation: " + result.violations[i]);
    if (count > shown_max) program_.say(fmt::format("  and {} more violations", count - shown_max));
    violations_ += count;
    acknowledged_ += result.acknowledged;
    longest_gap_ms_ = std::max(longest_gap_ms_, result.longest_gap_ms);
  }

  const crash::SoakProgram& program_;
  const Options& options_;
  test::TemporaryDirectory in_memory_{"partition", test::TemporaryDirectory::Where::memory};
  test::TemporaryDirectory on_disk_{"partition", test::TemporaryDirectory::Where::disk};
  std::uint64_t trials_ = 0;
  std::uint64_t acknowledged_ = 0;
  std::uint64_t violations_ = 0;
  std::int64_t longest_gap_ms_ = 0;
};

int run(int count, char** arguments) {
  if (count > 1 && std::string_view(arguments[1]) == "client") return run_client(count - 1, arguments + 1);
  crash::SoakProgram program("partition",
                             "Runs clusters and their clients in network namespaces, under faults.");
  Options options;
  add_options(program.options(), options);
  if (const int status = program.parse(count, arguments); status != crash::go_on) return status;
  sandbox::enter_sandbox();
  catch_signals();
  Soak soak(program, options);
  try {
    for (std::uint64_t cycle = 0; cycle < options.cycles; ++cycle) soak.run_cycle(cycle);
  } catch (const Interrupted&) {
    program.say("partition: interrupted");
    return soak.finish(false);
  }
  return soak.finish(true);
}

}  // namespace

}  // namespace peerq::partition

int main(int count, char** arguments) {
  return peerq::crash::run_soak("partition", peerq::partition::run, count, arguments);
}
