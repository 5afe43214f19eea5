// The peers suite: peerq beside the disk, SQLite, Redis, RabbitMQ and NATS, on the same workloads.

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <csignal>
#include <functional>
#include <optional>
#include <sstream>
#include <vector>

#include "benchmarks/peers/own_cases.hpp"
#include "benchmarks/peers/workloads.hpp"

namespace peerq::bench::peers {

namespace {

struct Workload {
  const char* name;
  const char* unit;
  Kind kind;
  Measurement (*measure)(Contender& contender, double seconds);
};

constexpr Workload latency_workload{"latency", "us (p50)", Kind::latency, measure_latency};
constexpr Workload sends_workload{"sends", "messages/s", Kind::rate, measure_sends};
constexpr Workload lifecycle_workload{"lifecycle", "messages/s", Kind::rate, measure_lifecycle};

/// The ratio that peerq should reach in a workload.
struct Target {
  Workload workload;
  double ratio;
  /// Replaces `ratio` against `Pairing::newer_release` and later ones.
  double newer_ratio = ratio;
};

/// A major and a minor version number.
using Release = std::pair<int, int>;

Release release_of(const std::string& version) {
  Release release;
  char dot = 0;
  if (!(std::istringstream(version) >> release.first >> dot >> release.second) || dot != '.')
    throw CannotMeasure(fmt::format("cannot choose the targets for version '{}'", version));
  return release;
}

/// A way to run peerq, and the system that it is compared with.
struct Pairing {
  const char* deployment;
  std::unique_ptr<Contender> (*start_peerq)(const Settings& settings);
  /// The other system, as named in the cases.
  const char* other;
  /// The other system and its durability, for the output.
  const char* description;
  std::function<std::unique_ptr<Contender>(const Settings& settings)> start_other;
  std::vector<Target> targets;
  /// The first release of the other system that has targets of its own, if any.
  std::optional<Release> newer_release = {};
};

std::vector<Pairing> pairings() {
  return {{"embedded",
           start_embedded_peerq,
           "sqlite",
           "SQLite (WAL, FULL)",
           start_sqlite,
           {{latency_workload, 1.4}, {sends_workload, 3}, {lifecycle_workload, 5}}},
          {"tcp",
           start_peerq_server,
           "redis",
           "Redis Streams (appendfsync always)",
           start_redis,
           {{latency_workload, 1, 0.9}, {sends_workload, 3, 2.3}, {lifecycle_workload, 2.5, 2}},
           Release{8, 8}},
          {"cluster",
           start_peerq_cluster,
           "rabbitmq",
           "RabbitMQ (quorum queue)",
           start_rabbitmq_cluster,
           {{latency_workload, 2.5}, {sends_workload, 5}, {lifecycle_workload, 1}}},
          {"cluster",
           start_peerq_cluster,
           "nats",
           "NATS JetStream (no sync)",
           start_nats_cluster,
           {{sends_workload, 1.5}, {lifecycle_workload, 3}}}};
}

/// Measures for the given number of seconds and returns the figure.
using Side = std::function<double(double seconds)>;

/// Runs both sides in turn. The first round warms them up and is not counted.
Rounds alternate(const Settings& settings, Kind kind, const Side& ours, const Side& theirs) {
  const double seconds = settings.quick ? 0.5 : 2;
  Rounds rounds(kind);
  for (std::size_t round = 0; round <= settings.rounds(); ++round) {
    await_idle_machine();
    const double value = ours(seconds);
    await_idle_machine();
    const double floor = theirs(seconds);
    if (round > 0) rounds.add(value, floor);
  }
  return rounds;
}

/// The figures that show whether the processors or the disk limit a rate. `cpu_us_per_message` and
/// `bytes_per_message` are the processor time and the disk writes of the whole machine during peerq's rounds.
/// `disk_mb_per_s` is the rate of a plain file that is written and synced in commits of half the window. The
/// first of the `rounds` is the warm-up.
std::vector<std::pair<std::string, double>> limits_of(const Settings& settings,
                                                      const std::vector<Measurement>& rounds) {
  const auto median_of = [&rounds](double Measurement::* field) {
    std::vector<double> values;
    for (std::size_t i = 1; i < rounds.size(); ++i) values.push_back(rounds[i].*field);
    return median(values);
  };
  constexpr std::size_t commit_bytes = send_window / 2 * default_body_bytes;
  await_idle_machine();
  const double commit_us = measure_disk(settings.data, 1, commit_bytes).percentile_us(50);
  return {{"cpu_us_per_message", median_of(&Measurement::cpu_us_per_message)},
          {"bytes_per_message", median_of(&Measurement::bytes_per_message)},
          {"disk_mb_per_s", static_cast<double>(commit_bytes) / commit_us}};
}

void run_against_disk(Session& session) {
  const Case of{.suite = "peers",
                .name = "embedded/latency/disk",
                .unit = latency_workload.unit,
                .floor = "write and fdatasync",
                .target = 0.75};
  if (!session.begins(of.name)) return;
  const Settings& settings = session.settings();
  const auto ours = start_embedded_peerq(settings);
  session.report(
      of, alternate(
              settings, Kind::latency, [&](double seconds) { return measure_latency(*ours, seconds).value; },
              [&](double seconds) { return measure_disk(settings.data, seconds).percentile_us(50); }));
}

/// The systems start with the first selected case and stop after the last, so that no others run meanwhile.
void run_pairing(Session& session, const Pairing& pairing) {
  const Settings& settings = session.settings();
  std::unique_ptr<Contender> ours;
  std::unique_ptr<Contender> theirs;
  for (const Target& target : pairing.targets) {
    const Workload& workload = target.workload;
    Case of{.suite = "peers",
            .name = fmt::format("{}/{}/{}", pairing.deployment, workload.name, pairing.other),
            .unit = workload.unit,
            .floor = pairing.description,
            .target = target.ratio};
    if (!session.begins(of.name)) continue;
    if (!theirs) theirs = pairing.start_other(settings);
    if (!ours) ours = pairing.start_peerq(settings);
    of.versions = {{"version", ours->version()}, {"floor_version", theirs->version()}};
    if (pairing.newer_release && release_of(theirs->version()) >= *pairing.newer_release)
      of.target = target.newer_ratio;
    std::vector<Measurement> own;
    const Rounds rounds = alternate(
        settings, workload.kind,
        [&](double seconds) { return own.emplace_back(workload.measure(*ours, seconds)).value; },
        [&](double seconds) { return workload.measure(*theirs, seconds).value; });
    if (workload.kind == Kind::rate) {
      session.report(of, rounds, limits_of(settings, own));
    } else {
      session.report(of, rounds);
    }
  }
}

}  // namespace

}  // namespace peerq::bench::peers

namespace peerq::bench {

void run_peers_suite(Session& session) {
  std::signal(SIGPIPE, SIG_IGN);  // hiredis would otherwise end this process when its server dies.
  // A server that is missing or fails does not keep the remaining cases from being measured.
  std::vector<std::string> failures;
  const auto attempt = [&](const char* name, const std::function<void()>& cases) {
    try {
      cases();
    } catch (const std::exception& error) {
      failures.push_back(fmt::format("the {} cases: {}", name, error.what()));
    }
  };
  attempt("disk", [&] { peers::run_against_disk(session); });
  for (const auto& pairing : peers::pairings()) {
    attempt(pairing.other, [&] { peers::run_pairing(session, pairing); });
  }
  attempt("100B", [&] { peers::run_small_messages(session); });
  attempt("tail-latency", [&] { peers::run_tail_latency(session); });
  session.finish_suite();
  if (!failures.empty()) throw CannotMeasure(fmt::format("{}", fmt::join(failures, "\n")));
}

}  // namespace peerq::bench
