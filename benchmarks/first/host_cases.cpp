// `Client::open` as the host of its directory, against `Node::open` and against SQLite.

#include "benchmarks/everyday/loads.hpp"
#include "benchmarks/first/cases.hpp"

namespace peerq::bench::first {

namespace {

using everyday::Sample;

enum class Usage : std::uint8_t { sends, cycles, consumer, pipelined_sends, pipelined_lifecycle };

struct HostCase {
  const char* name;
  Usage usage;
  everyday::Shape shape = {};
  std::size_t idle_queues = 0;
};

constexpr HostCase cases_against_node[] = {{"host/senders-1", Usage::sends},
                                           {"host/senders-8", Usage::sends, {8}},
                                           {"host/cycles", Usage::cycles},
                                           {"host/consumer", Usage::consumer},
                                           {"host/pipelined", Usage::pipelined_sends},
                                           {"host/100B/senders-1", Usage::sends, {1, 100}},
                                           {"host/100B/senders-8", Usage::sends, {8, 100}},
                                           {"host/16KiB/senders-1", Usage::sends, {1, 16 << 10}},
                                           {"host/16KiB/senders-8", Usage::sends, {8, 16 << 10}},
                                           {"host/idle-queues/cycles-1", Usage::cycles, {1}, 1'000},
                                           {"host/idle-queues/cycles-8", Usage::cycles, {8}, 1'000}};

constexpr HostCase cases_against_sqlite[] = {{"sqlite/senders-1", Usage::sends},
                                             {"sqlite/senders-8", Usage::sends, {8}},
                                             {"sqlite/pipelined", Usage::pipelined_lifecycle}};

/// Runs the workload with the calls that every system has.
Sample measure_any_system(peers::BlockingContender& contender, const HostCase& row, double seconds) {
  switch (row.usage) {
    case Usage::sends: return everyday::blocking_sends(contender, row.shape, seconds);
    case Usage::pipelined_sends: return {peers::measure_sends(contender, seconds).value};
    case Usage::pipelined_lifecycle: return {peers::measure_lifecycle(contender, seconds).value};
    case Usage::consumer:
    case Usage::cycles: break;
  }
  throw CannotMeasure("only peerq has this workload");
}

/// A new directory that a `Node` or a `Client` has opened with default options.
template <class Service>
class OpenDirectory {
 public:
  OpenDirectory(const Settings& settings, std::string_view name, const HostCase& row)
      : row_(row),
        folder_(settings.data, name),
        service_(Service::open({.data_dir = (folder_ / "data").string()}).value()),
        contender_(service_.create_queue("first").value()) {
    add_idle_queues(service_, row.idle_queues, Durability::sync);
  }

  Sample operator()(double seconds) {
    if (row_.usage == Usage::cycles) return everyday::blocking_cycles(contender_, row_.shape, seconds);
    if (row_.usage == Usage::consumer) {
      return everyday::consumer_on_backlog(contender_, row_.shape, seconds, nullptr);
    }
    return measure_any_system(contender_, row_, seconds);
  }

 private:
  HostCase row_;
  ScratchFolder folder_;
  Service service_;
  peers::PeerqContender contender_;
};

}  // namespace

void run_host_cases(Session& session) {
  for (const HostCase& row : cases_against_node) {
    if (!session.begins(row.name)) continue;
    OpenDirectory<Client> client(session.settings(), "client", row);
    OpenDirectory<Node> node(session.settings(), "node", row);
    everyday::compare(session, {suite_name, row.name, "messages/s", "Node::open", 0.85}, Kind::rate,
                      std::ref(client), std::ref(node));
  }
}

void run_sqlite_cases(Session& session) {
  for (const HostCase& row : cases_against_sqlite) {
    if (!session.begins(row.name)) continue;
    OpenDirectory<Client> client(session.settings(), "client", row);
    const auto sqlite = peers::start_sqlite(session.settings());
    const Case of{suite_name,           row.name, "messages/s",
                  "SQLite (WAL, FULL)", 1,        {{"floor_version", sqlite->version()}}};
    everyday::compare(session, of, Kind::rate, std::ref(client),
                      [&](double seconds) { return measure_any_system(*sqlite, row, seconds); });
  }
}

}  // namespace peerq::bench::first
