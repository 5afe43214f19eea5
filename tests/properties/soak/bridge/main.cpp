// peerq bridge forwards a FIFO queue to a FIFO queue on three peers, while both ends are killed and the link
// is cut for less than the deduplication window.
//
// Each cycle sends its share of the messages, and applies the next fault while they are being forwarded. A
// seed fixes the moments and durations of the faults, but not the timing of the processes. These are
// violations, after which the logs and the data are kept:
// - A message is lost, altered, stored twice or out of group order, or stays at the source.
// - No message leaves the source for a minute after a repair.
// - A process dies by itself, or does not stop cleanly on SIGTERM.
// - Forwarding --backlog messages takes more than 1.2 times the memory that a tenth of them takes.

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <exception>
#include <filesystem>
#include <iterator>
#include <string>

#include "harness/crash/process.hpp"
#include "harness/crash/soak_program.hpp"
#include "harness/history/numbered_messages.hpp"
#include "harness/partition/waiting.hpp"
#include "memory.hpp"
#include "site.hpp"
#include "support/random.hpp"
#include "support/sandbox.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::bridge_soak {

namespace {

using partition::Duration;
using partition::pause_for;

void kill_and_restart(Site& site, const Hosts& hosts, Duration outage) {
  site.processes().deaths();  // a kill would hide an earlier death
  for (const Host host : hosts) site.processes().kill(host);
  pause_for(outage);
  for (const Host host : hosts) site.start(host);
}

void cut_link(Site& site, Duration outage) {
  site.network().isolate({bridge_host});
  pause_for(outage);
  site.network().heal();
}

/// The target stores messages whose confirmations never arrive, so the next bridge sends them again.
void lose_confirmations_and_kill_device(Site& site, Duration outage) {
  site.network().drop(peer_hosts, {bridge_host});
  pause_for(outage);
  kill_and_restart(site, {bridge_host, application_host}, {});
  site.network().heal();
}

struct Fault {
  const char* name;
  /// Applies the fault and repairs it. `outage` is between 0.3 and 1 s.
  void (*run)(Site& site, Duration outage);
};

/// The short form runs the first four. It begins with the kill after which leases have to expire.
constexpr Fault faults[] = {
    {"lost_confirmations", lose_confirmations_and_kill_device},
    {"kill_leader", [](Site& site, Duration outage) { kill_and_restart(site, {site.leader()}, outage); }},
    {"cut", [](Site& site, Duration outage) { cut_link(site, 2 * outage); }},
    {"kill_cluster", [](Site& site, Duration outage) { kill_and_restart(site, peer_hosts, outage); }},
    {"kill_application",
     [](Site& site, Duration outage) { kill_and_restart(site, {application_host}, outage); }},
    {"kill_bridge", [](Site& site, Duration outage) { kill_and_restart(site, {bridge_host}, outage); }},
    {"kill_all", [](Site& site, Duration outage) { kill_and_restart(site, site.network().all(), outage); }},
    // It outlasts the bridge's leases and the timeout of its calls.
    {"long_cut", [](Site& site, Duration outage) { cut_link(site, std::chrono::seconds(35) + outage); }}};

struct Options {
  std::uint64_t messages = 1'000'000;
  std::uint64_t cycles = 24;
  std::uint64_t backlog = 1'000'000;
};

std::uint64_t backlog_of(const Queue& queue) {
  const QueueStatistics now = queue.statistics().value();
  return now.ready + now.delayed + now.in_flight + now.parked;
}

void await_backlog(const Queue& source, std::uint64_t at_most) {
  for (std::uint64_t left = backlog_of(source); left > at_most; left = backlog_of(source))
    partition::wait_until("the bridge forwards a message", [&] { return backlog_of(source) < left; });
}

/// Returns the number of violations, and appends its figures to `words`.
std::uint64_t run_faults(const crash::SoakProgram& program, const Options& options,
                         const std::string& directory, std::string& words) {
  Site site(directory);
  // On a faster link, a cycle's messages could all be forwarded before its fault begins.
  site.network().limit_uplink(bridge_host, 20);
  const Queue source = site.source();
  const std::uint64_t share = options.messages / options.cycles;
  test::Random random(program.seed());
  for (std::uint64_t cycle = 0; cycle < options.cycles; ++cycle) {
    source.pause().value();
    const bool is_last = cycle + 1 == options.cycles;
    history::send_numbered(source, cycle * share, is_last ? options.messages : (cycle + 1) * share);
    const std::uint64_t level = std::min(backlog_of(source), 2 * share) - share / 8 - random.below(share / 8);
    source.resume().value();
    await_backlog(source, level);
    const Fault& fault = faults[cycle % std::size(faults)];
    QueueStatistics before;
    partition::wait_until("a batch is in flight", [&] {
      before = source.statistics().value();
      return before.in_flight != 0 || before.ready == 0;
    });
    program.say(
        fmt::format("{:<18}  ready {:>6} in_flight {:>4}", fault.name, before.ready, before.in_flight));
    fault.run(site, Duration(300 + random.below(700)));
  }
  await_backlog(source, 0);
  site.processes().stop({bridge_host});
  const history::Arrivals arrivals = history::check_numbered(site.target(), options.messages);
  words += fmt::format(" lost {} duplicates {} reordered {} altered {}", arrivals.lost, arrivals.duplicates,
                       arrivals.reordered, arrivals.altered);
  const auto& deaths = site.processes().deaths();
  for (const std::string& death : deaths) program.say("violation: " + death);
  return arrivals.violations() + deaths.size();
}

/// The same for the comparison of two backlogs.
std::uint64_t run_backlogs(const crash::SoakProgram& program, const Options& options,
                           const std::string& directory, std::string& words) {
  program.progress("measuring the memory");
  const std::uint64_t small = peak_memory_kib(directory, options.backlog / 10);
  const std::uint64_t large = peak_memory_kib(directory, options.backlog);
  words += fmt::format(" small_backlog_kib {} large_backlog_kib {}", small, large);
  if (10 * large <= 12 * small) return 0;
  program.say("violation: the large backlog takes more than 1.2 times the memory of the small one");
  return 1;
}

int run(int count, char** arguments) {
  crash::SoakProgram program("bridge", "Forwards a queue to a cluster in network namespaces, under faults.");
  Options options;
  program.options().add_option("--messages", options.messages, "how many are forwarded under faults");
  program.options().add_option("--cycles", options.cycles, "how many faults; 0 only measures the memory");
  program.options().add_option("--backlog", options.backlog, "the large backlog; 0 measures no memory");
  if (const int status = program.parse(count, arguments); status != crash::go_on) return status;
  if (options.cycles == 0) options.messages = 0;
  if (options.cycles + options.backlog == 0 || options.messages < 1'000 * options.cycles) {
    program.say("bridge: --cycles and --backlog cannot both be 0, and each cycle needs 1,000 --messages");
    return 2;
  }
  sandbox::enter_sandbox();
  partition::catch_signals();
  test::TemporaryDirectory scratch("bridge", test::TemporaryDirectory::Where::disk);
  const std::string directory = std::filesystem::absolute(scratch.path());
  std::string words = fmt::format("messages {} faults {}", options.messages, options.cycles);
  std::uint64_t violations = 0;
  try {
    if (options.cycles != 0) violations += run_faults(program, options, directory, words);
    if (options.backlog != 0) violations += run_backlogs(program, options, directory, words);
  } catch (const partition::Interrupted&) {
    program.say("bridge: interrupted");
    return program.finish(words, violations, false);
  } catch (const std::exception& error) {
    program.say(fmt::format("violation: {}", error.what()));
    ++violations;
  }
  if (violations != 0 && scratch.keep()) program.say("bridge: logs and data are kept in " + directory);
  return program.finish(words, violations);
}

}  // namespace

}  // namespace peerq::bridge_soak

int main(int count, char** arguments) {
  return peerq::crash::run_soak("bridge", peerq::bridge_soak::run, count, arguments);
}
