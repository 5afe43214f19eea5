// A default `Consumer` empties a durable backlog of 100 B messages through `Client::open`. A case's name has
// the processor time of each job, and then the floor.

#include "benchmarks/everyday/loads.hpp"
#include "benchmarks/first/cases.hpp"

namespace peerq::bench::first {

namespace {

using namespace std::chrono_literals;

enum class ConsumerFloor : std::uint8_t { one_at_a_time, batches, handler, sqlite_1, sqlite_128 };

struct ConsumerCase {
  const char* name;
  std::chrono::microseconds job;
  ConsumerFloor floor;
  /// 0: none.
  double target;
  std::uint32_t max_receives = 0;
  /// Whether `peerq serve` is the host of the directory.
  bool has_other_host = false;
};

constexpr ConsumerCase consumer_cases[] = {
    {"consumer/0us/one-at-a-time", 0us, ConsumerFloor::one_at_a_time, 25},
    {"consumer/0us/batches", 0us, ConsumerFloor::batches, 0.7},
    {"consumer/0us/sqlite-1", 0us, ConsumerFloor::sqlite_1, 1},
    {"consumer/0us/sqlite-128", 0us, ConsumerFloor::sqlite_128, 2},
    {"consumer/10us/one-at-a-time", 10us, ConsumerFloor::one_at_a_time, 7},
    {"consumer/10us/sqlite-1", 10us, ConsumerFloor::sqlite_1, 1},
    {"consumer/10us/sqlite-128", 10us, ConsumerFloor::sqlite_128, 0},
    {"consumer/1ms/handler", 1ms, ConsumerFloor::handler, 0.85},
    {"consumer/2ms/one-at-a-time", 2ms, ConsumerFloor::one_at_a_time, 0.95},
    {"consumer/max-receives-3/0us/one-at-a-time", 0us, ConsumerFloor::one_at_a_time, 25, 3},
    {"consumer/max-receives-3/10us/one-at-a-time", 10us, ConsumerFloor::one_at_a_time, 7, 3},
    {"consumer/other-host/0us/one-at-a-time", 0us, ConsumerFloor::one_at_a_time, 0, 0, true}};

void compare_consumer(Session& session, const ConsumerCase& row, peers::PeerqContender& contender) {
  const everyday::Shape shape{.body_bytes = 100, .job = row.job};
  const auto consumer = [&contender](const everyday::Shape& with) {
    return [&contender, with](double seconds) {
      return everyday::consumer_on_backlog(contender, with, seconds, nullptr);
    };
  };
  const auto compare_with = [&](const char* name, const everyday::Side& floor,
                                decltype(Case::versions) versions = {}) {
    everyday::compare(session, {suite_name, row.name, "messages/s", name, row.target, std::move(versions)},
                      Kind::rate, consumer(shape), floor);
  };
  const auto compare_with_sqlite = [&](const char* name, std::size_t rows) {
    const auto sqlite = peers::start_sqlite_with_batch(session.settings(), rows);
    compare_with(name, [&](double seconds) { return everyday::batches_on_backlog(*sqlite, shape, seconds); },
                 {{"floor_version", sqlite->version()}});
  };
  switch (row.floor) {
    case ConsumerFloor::one_at_a_time:
      return compare_with(one_at_a_time_floor,
                          consumer({.body_bytes = shape.body_bytes, .job = shape.job, .prefetch = 0}));
    case ConsumerFloor::batches:
      return compare_with("batches of 128", [&](double seconds) {
        return everyday::batches_on_backlog(contender, shape, seconds);
      });
    case ConsumerFloor::handler:
      return compare_with("the handler alone",
                          [&](double seconds) { return everyday::jobs_alone(row.job, seconds); });
    case ConsumerFloor::sqlite_1: return compare_with_sqlite("SQLite (WAL, FULL), 1 row", 1);
    case ConsumerFloor::sqlite_128: return compare_with_sqlite("SQLite (WAL, FULL), 128 rows", 128);
  }
}

}  // namespace

void run_consumer_cases(Session& session) {
  for (const ConsumerCase& row : consumer_cases) {
    if (!session.begins(row.name)) continue;
    const ScratchFolder folder(session.settings().data, "consumer");
    std::optional<peers::RemoteNodes> host;
    if (row.has_other_host) host.emplace(session.settings(), 1, everyday::tool_command);
    const std::filesystem::path parent = host ? host->servers.home("0") : folder.path();
    Client client = Client::open({.data_dir = (parent / "data").string()}).value();
    peers::PeerqContender contender(client.create_queue("first", {.max_receives = row.max_receives}).value());
    compare_consumer(session, row, contender);
  }
}

}  // namespace peerq::bench::first
