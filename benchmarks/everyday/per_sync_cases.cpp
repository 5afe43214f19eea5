// Blocking sends and a `Consumer`, in messages per sync of the disk. The consumer has `prefetch = 0`, so that
// only its concurrent handlers can share a sync.

#include <dlfcn.h>
#include <unistd.h>

#include <atomic>
#include <thread>

#include "benchmarks/everyday/cases.hpp"
#include "benchmarks/everyday/loads.hpp"
#include "benchmarks/support/varied.hpp"

namespace peerq::bench::everyday {

namespace {

/// While one exists, every `fdatasync` of this process takes at least `duration`. That includes the log, the
/// checkpoints and the floor. Syncs of different threads may overlap.
class SlowDisk {
 public:
  static constexpr std::chrono::milliseconds duration{2};
  static inline std::atomic<bool> active{false};
  /// The syncs that the current object has slowed down.
  static inline std::atomic<std::uint64_t> syncs{0};

  SlowDisk() {
    syncs = 0;
    active = true;
  }
  SlowDisk(const SlowDisk&) = delete;
  SlowDisk& operator=(const SlowDisk&) = delete;
  ~SlowDisk() { active = false; }
};

enum class Activity : std::uint8_t { sends, consumer, fifo_consumer };

struct PerSyncCase {
  const char* name;
  Activity activity;
  Shape shape;
  /// Messages per sync. Other bodies and the slow disk keep the targets of 1 KiB. Those for 3 and 24 senders
  /// are interpolated between those for 1, 8 and 64, on logarithmic scales. Handlers get three quarters of
  /// the target for as many senders.
  double target;
  bool slow_disk = false;
};

constexpr std::size_t small_body_bytes = 100;
constexpr std::size_t large_body_bytes = 16 << 10;

constexpr PerSyncCase per_sync_cases[] = {
    {"sends/1", Activity::sends, {1}, 0.8},
    {"sends/8", Activity::sends, {8}, 4},
    {"sends/64", Activity::sends, {64}, 10},
    {"consumer/1", Activity::consumer, {1}, 0.6},
    {"consumer/8", Activity::consumer, {8}, 3},
    {"consumer/fifo-16", Activity::fifo_consumer, {16}, 3},
    {"sizes/100B/senders-1", Activity::sends, {1, small_body_bytes}, 0.8},
    {"sizes/100B/senders-8", Activity::sends, {8, small_body_bytes}, 4},
    {"sizes/100B/handlers-1", Activity::consumer, {1, small_body_bytes}, 0.6},
    {"sizes/100B/handlers-8", Activity::consumer, {8, small_body_bytes}, 3},
    {"sizes/16KiB/senders-1", Activity::sends, {1, large_body_bytes}, 0.8},
    {"sizes/16KiB/senders-8", Activity::sends, {8, large_body_bytes}, 4},
    {"sizes/16KiB/handlers-1", Activity::consumer, {1, large_body_bytes}, 0.6},
    {"sizes/16KiB/handlers-8", Activity::consumer, {8, large_body_bytes}, 3},
    {"sizes/threads/senders-3", Activity::sends, {3}, 1.9},
    {"sizes/threads/senders-24", Activity::sends, {24}, 6.5},
    {"sizes/threads/handlers-3", Activity::consumer, {3}, 1.4},
    {"sizes/threads/handlers-24", Activity::consumer, {24}, 4.9},
    {"sizes/2ms/senders-1", Activity::sends, {1}, 0.8, true},
    {"sizes/2ms/senders-8", Activity::sends, {8}, 4, true},
    {"sizes/2ms/handlers-1", Activity::consumer, {1}, 0.6, true},
    {"sizes/2ms/handlers-8", Activity::consumer, {8}, 3, true}};

Deployment deploy_for(const Settings& settings, Activity activity) {
  if (activity != Activity::fifo_consumer) return {settings, 0};
  return {settings, 0, {.type = QueueType::fifo}, [](std::uint64_t number, SendOptions& options) {
            write_id(number % 1'000, options.group_id);
          }};
}

Sample measure_activity(Deployment& deployment, const PerSyncCase& row, double seconds) {
  if (row.activity == Activity::sends) {
    return blocking_sends(deployment.contender(), row.shape, seconds, deployment.counters());
  }
  Shape shape = row.shape;
  shape.prefetch = 0;
  return consumer_on_backlog(deployment.contender(), shape, seconds, deployment.counters());
}

Sample measure_on_slow_disk(Deployment& deployment, const PerSyncCase& row, double seconds) {
  const SlowDisk disk;
  const std::uint64_t earlier = deployment.counters()->commits();
  Sample sample = measure_activity(deployment, row, seconds);
  // A log that became durable by other means, such as O_DSYNC, would be compared with a slower floor.
  if (2 * SlowDisk::syncs < deployment.counters()->commits() - earlier) {
    throw CannotMeasure("the log's commits did not call fdatasync, so they were not slowed down");
  }
  return sample;
}

Sample syncs_per_second(peers::SyncedFile& file, bool slow_disk, double seconds) {
  std::optional<SlowDisk> disk;
  if (slow_disk) disk.emplace();
  const auto begin = Clock::now();
  double count = 0;
  for (; seconds_since(begin) < seconds; ++count) file.write_and_sync();
  return {count / seconds_since(begin)};
}

void run_per_sync_case(Session& session, const char* suite, const PerSyncCase& row) {
  if (!session.begins(row.name)) return;
  Deployment deployment = deploy_for(session.settings(), row.activity);
  // A consumer writes no bodies, so larger ones must not lower its floor.
  const std::size_t bytes =
      row.activity == Activity::sends ? row.shape.body_bytes : peers::default_body_bytes;
  peers::SyncedFile file(session.settings().data, "disk", bytes);
  const auto measure = row.slow_disk ? measure_on_slow_disk : measure_activity;
  compare(
      session, {suite, row.name, "messages/s", "write and fdatasync", row.target}, Kind::rate,
      [&](double seconds) { return measure(deployment, row, seconds); },
      [&](double seconds) { return syncs_per_second(file, row.slow_disk, seconds); });
}

}  // namespace

void run_per_sync_cases(Session& session) {
  for (const PerSyncCase& row : per_sync_cases) run_per_sync_case(session, suite_name, row);
}

void compare_large_sends_with_syncs(Session& session, const char* suite, double target) {
  run_per_sync_case(session, suite,
                    {"sizes/16KiB/senders-8", Activity::sends, {8, large_body_bytes}, target});
}

}  // namespace peerq::bench::everyday

/// Replaces the C library's function in this program and its shared libraries. It always syncs, by calling
/// the next definition, which on a simulated disk is that of ../programs/sync_delay.cpp.
extern "C" __attribute__((visibility("default"))) int fdatasync(int file) {
  using peerq::bench::everyday::SlowDisk;
  static auto* const next = reinterpret_cast<int (*)(int)>(dlsym(RTLD_NEXT, "fdatasync"));
  if (!SlowDisk::active) return next(file);
  const auto end = peerq::bench::Clock::now() + SlowDisk::duration;
  if (next(file) != 0) return -1;
  ++SlowDisk::syncs;
  std::this_thread::sleep_until(end);
  return 0;
}
