// The flash suite: the bytes that reach the block device for each small reading of a slow sensor.
//
// The value is the device's count of written sectors over 128 readings, or 1,024 in a full run. The file
// system has a journal or none, and the bridge forwards to a node on another disk.
//
// The floor makes one insert for each reading, and one delete if it is forwarded. Its write-ahead log has its
// full size from the start. It has neither leases nor a record of its log's end, which the target allows for.

#include <fcntl.h>
#include <fmt/format.h>
#include <sched.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <chrono>
#include <fstream>
#include <functional>
#include <future>
#include <string>
#include <thread>
#include <vector>

#include "benchmarks/baselines/sqlite_queue.hpp"
#include "benchmarks/support/child.hpp"
#include "benchmarks/support/scratch.hpp"
#include "benchmarks/support/session.hpp"
#include "os/descriptor.hpp"
#include "peerq/bridge.hpp"
#include "peerq/peerq.hpp"
#include "peerq/server.hpp"
#include "peerq/transports/inproc.hpp"

namespace peerq::bench {
namespace {

constexpr auto reading_interval = std::chrono::seconds(3);
/// These are reported separately, because a new journal still grows during them.
constexpr std::size_t first_readings = 100;

struct FlashCase {
  const char* name;
  const char* ext4_features;
  bool is_online;
};

/// A new ext4 on a loop device. It is mounted in a namespace of the calling thread, so that an interrupted
/// run leaves no device behind. **Errors** every member throws CannotMeasure.
class CountedDisk {
 public:
  CountedDisk(const Settings& settings, const char* ext4_features)
      : folder_(settings.data, fmt::format("flash-{}", ::gettid())) {
    // Lazy initialization would write during the measurement.
    const char* script =
        "truncate -s 2G \"$1/image\" && mkfs.ext4 -q -b 4096 -O \"$2\" "
        "-E lazy_itable_init=0,lazy_journal_init=0 \"$1/image\" && mount -o loop \"$1/image\" \"$1\"";
    if (::unshare(CLONE_NEWNS) != 0 || ::mount(nullptr, "/", nullptr, MS_REC | MS_PRIVATE, nullptr) != 0 ||
        run_program({"/bin/sh", "-c", script, "sh", path(), ext4_features}).status != 0) {
      throw CannotMeasure("cannot mount a new ext4, which needs root, loop devices and mkfs.ext4");
    }
  }
  CountedDisk(const CountedDisk&) = delete;
  CountedDisk& operator=(const CountedDisk&) = delete;
  ~CountedDisk() { ::umount2(path().c_str(), MNT_DETACH); }

  const std::filesystem::path& path() const noexcept { return folder_.path(); }

  /// Syncs the file system, and returns all that has been written to the device.
  double written_kib() const {
    const os::Descriptor root(::open(path().c_str(), O_RDONLY | O_CLOEXEC));
    struct stat status{};
    if (::syncfs(root.number()) != 0 || ::fstat(root.number(), &status) != 0)
      throw CannotMeasure("cannot sync " + path().string());
    std::ifstream fields(
        fmt::format("/sys/dev/block/{}:{}/stat", major(status.st_dev), minor(status.st_dev)));
    constexpr int written_sectors_field = 7;
    double sectors = 0;
    for (int field = 1; field <= written_sectors_field; ++field) fields >> sectors;
    if (!fields) throw CannotMeasure("cannot read the counters of the loop device");
    return sectors / 2;
  }

 private:
  ScratchFolder folder_;
};

struct KibPerReading {
  double first = 0;
  double later = 0;
};

KibPerReading take_readings(const Settings& settings, const CountedDisk& disk,
                            const std::function<void(const std::string&)>& store) {
  std::size_t taken = 0;
  const auto measure = [&](std::size_t count) {
    const double before = disk.written_kib();
    for (const std::size_t end = taken + count; taken < end; ++taken) {
      const auto next = Clock::now() + reading_interval;
      store(fmt::format("{:020}", taken));
      std::this_thread::sleep_until(next);
    }
    return (disk.written_kib() - before) / static_cast<double>(count);
  };
  return {.first = measure(first_readings), .later = measure(settings.scaled(128, 1'024))};
}

KibPerReading measure_bridged_outbox(const Settings& settings, const FlashCase& of) {
  const CountedDisk disk(settings, of.ext4_features);
  const ScratchFolder hub_folder(settings.data, fmt::format("flash-hub-{}", ::gettid()));
  Node hub = Node::open({.data_dir = hub_folder / "data"}).value();
  const Queue target = hub.create_queue("readings").value();
  const auto link = make_inproc_transport();
  Server server = Server::start(hub, {"inproc://hub"}, {.transports = {link}}).value();
  if (!of.is_online) server.close();

  Node device = Node::open({.data_dir = disk.path() / "data"}).value();
  const Queue outbox = device.create_queue("outbox").value();
  const Bridge bridge(outbox,
                      {.addresses = {"inproc://hub"}, .queue = "readings", .client = {.transports = {link}}});
  std::uint64_t sent = 0;
  const KibPerReading cost = take_readings(settings, disk, [&](const std::string& reading) {
    outbox.send(reading).value();
    ++sent;
  });
  const Queue& holder = of.is_online ? target : outbox;
  if (holder.statistics().value().ready != sent) throw CannotMeasure("readings are missing");
  return cost;
}

/// The cheapest outbox on SQLite: a table without leases or an index.
KibPerReading measure_sqlite_outbox(const Settings& settings, const FlashCase& of) {
  const CountedDisk disk(settings, of.ext4_features);
  SqliteFile file{.path = disk.path() / "outbox.db"};
  SqliteQueue database(file);
  database.run("CREATE TABLE outbox(id INTEGER PRIMARY KEY, body BLOB NOT NULL)");
  // A commit costs several times as much while the write-ahead log grows to its 1,000 pages.
  database.run("PRAGMA synchronous=OFF");
  for (int i = 0; i < 600; ++i) database.run("INSERT INTO outbox(body) VALUES(''); DELETE FROM outbox");
  database.run("PRAGMA synchronous=FULL");
  return take_readings(settings, disk, [&](const std::string& reading) {
    database.run(fmt::format("INSERT INTO outbox(body) VALUES('{}')", reading).c_str());
    if (of.is_online) database.run("DELETE FROM outbox WHERE id = last_insert_rowid()");
  });
}

}  // namespace

/// All cases run at once, because they mostly sleep and each has its own device.
void run_flash_suite(Session& session) {
  constexpr FlashCase cases[] = {{"ext4/forwarded", "has_journal", true},
                                 {"ext4/offline", "has_journal", false},
                                 {"ext4-no-journal/forwarded", "^has_journal", true},
                                 {"ext4-no-journal/offline", "^has_journal", false}};
  struct Running {
    const char* name;
    std::future<KibPerReading> own;
    std::future<KibPerReading> sqlite;
  };
  std::vector<Running> running;
  for (const FlashCase& of : cases) {
    if (!session.begins(of.name)) continue;
    running.push_back({of.name,
                       std::async(std::launch::async, measure_bridged_outbox, session.settings(), of),
                       std::async(std::launch::async, measure_sqlite_outbox, session.settings(), of)});
  }
  for (Running& run : running) {
    const KibPerReading own = run.own.get();
    const KibPerReading sqlite = run.sqlite.get();
    Rounds rounds(Kind::latency);
    rounds.add(own.later, sqlite.later);
    session.report({"flash", run.name, "KiB/reading", "SQLite", 0.75}, rounds,
                   {{"first_100_kib", own.first}});
  }
  session.finish_suite();
}

}  // namespace peerq::bench
