// The cluster suite: three peers in separate processes against plain replication (baselines/cluster.hpp), and
// the length of the outage when the leader is killed.

#include <algorithm>
#include <atomic>
#include <future>
#include <string>
#include <thread>
#include <vector>

#include "benchmarks/baselines/cluster.hpp"
#include "benchmarks/suites/cluster_members.hpp"
#include "benchmarks/suites/transport_peer.hpp"
#include "benchmarks/support/many_sends.hpp"
#include "benchmarks/support/session.hpp"

namespace peerq::bench {

namespace {

constexpr std::size_t confirm_bytes = 1024;

double bare_p50_us(const Settings& settings, const char* keeps_in, std::size_t messages) {
  const ScratchFolder folder(settings.data, "bare-cluster");
  return BareCluster(folder.path(), keeps_in).append_singly(messages, confirm_bytes).percentile_us(50);
}

/// As many batches of as many bytes as our leader's log had.
double bare_seconds(const Settings& settings, const Commits& commits) {
  const ScratchFolder folder(settings.data, "bare-cluster");
  return BareCluster(folder.path(), keeps_in_lmdb).append(commits);
}

/// The median latency of blocking sends at the leader. The floor writes to LMDB, and is also reported with a
/// plain file.
void run_confirm(Session& session) {
  const Case of{.suite = "cluster",
                .name = "send/1KiB/outstanding=1",
                .unit = "us (p50)",
                .floor = "bare-cluster/lmdb",
                .target = 0.75};
  if (!session.begins(of.name)) return;
  const auto& settings = session.settings();
  ClusterMembers members(settings.data);
  members.let_lead(0);
  const double first_us = send_singly(members.queue(), 200).percentile_us(50);
  const std::size_t messages = settings.count_for(1e6 / first_us, 100, 200);
  Rounds rounds(Kind::latency);
  std::vector<double> file_p50_us;
  for (std::size_t round = 0; round < settings.rounds(); ++round) {
    Latencies ours = send_singly(members.queue(), messages);
    rounds.add(ours.percentile_us(50), bare_p50_us(settings, keeps_in_lmdb, messages));
    rounds.add_percentiles(ours);
    file_p50_us.push_back(bare_p50_us(settings, keeps_in_file, messages));
    members.queue().purge().value();
  }
  session.report(of, rounds, {{"bare_file_p50_us", median(file_p50_us)}});
}

/// A load of the suite local (transport_peer.hpp).
void run_rate(Session& session, const Case& of, const char* load) {
  if (!session.begins(of.name)) return;
  const auto& settings = session.settings();
  ClusterMembers members(settings.data);
  members.let_lead(0);
  const auto put = [&](std::size_t messages) { return put_load(load, members.queue(), messages).per_s; };
  constexpr std::size_t first = 6'400;
  const std::size_t messages = settings.count_for(put(first), 64, first);
  Rounds rounds(Kind::rate);
  std::vector<double> messages_per_commit;
  for (std::size_t round = 0; round < settings.rounds(); ++round) {
    members.log().take();
    const double value = put(messages);
    const Commits commits = members.log().take();
    const auto count = static_cast<double>(messages);
    rounds.add(value, count / bare_seconds(settings, commits));
    messages_per_commit.push_back(count / static_cast<double>(commits.sizes.size()));
  }
  session.report(of, rounds, {{"messages_per_commit", median(messages_per_commit)}});
}

/// The median of ten kills. The first limit is three default election timeouts.
void run_kills(Session& session) {
  const Case of{.suite = "cluster",
                .name = "kill-leader/longest-gap",
                .unit = "ms (p50)",
                .floor = "three election timeouts",
                .target = 1};
  if (!session.begins(of.name)) return;
  ClusterMembers members(session.settings().data);
  constexpr std::size_t kills = 10;
  const auto timeouts_ms = static_cast<double>(3 * ClusterOptions().election_timeout.count());
  Rounds against_timeouts(Kind::latency);
  Rounds against_second(Kind::latency);
  double worst = 0;
  for (std::size_t kill = 0; kill < kills; ++kill) {
    const double gap = members.gap_after_kill_ms(1);
    against_timeouts.add(gap, timeouts_ms);
    against_second.add(gap, 1'000);
    worst = std::max(worst, gap);
  }
  session.report(of, against_timeouts, {{"worst_ms", worst}});
  Case second = of;
  second.name += "/1s";
  second.floor = "one second";
  session.report(second, against_second);
}

}  // namespace

void run_cluster_suite(Session& session) {
  run_confirm(session);
  run_rate(session,
           {.suite = "cluster",
            .name = "send/1KiB/outstanding=256",
            .unit = "messages/s",
            .floor = "bare-cluster/lmdb/same-bytes",
            .target = 0.6},
           sends_load);
  run_rate(session,
           {.suite = "cluster",
            .name = "lifecycle/1KiB/batch=32",
            .unit = "messages/s",
            .floor = "bare-cluster/lmdb/same-bytes",
            .target = 0.3},
           lifecycle_load);
  run_kills(session);
  session.finish_suite();
}

}  // namespace peerq::bench
