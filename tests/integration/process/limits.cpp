// peerq under the resource limits of its process: it takes a bounded share, and errors name the limit.

#include <fcntl.h>
#include <fmt/format.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <netinet/in.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <array>
#include <bit>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <catch2/generators/catch_generators_range.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <cerrno>
#include <cstddef>
#include <filesystem>
#include <list>
#include <string>

#include "adapters/storage/disk/files.hpp"
#include "adapters/storage/disk/map_plan.hpp"
#include "integration/support/child_process.hpp"
#include "integration/support/confinement.hpp"
#include "integration/support/interposed.hpp"
#include "integration/support/recorded_log.hpp"
#include "os/resource_limits.hpp"
#include "peerq/peerq.hpp"
#include "peerq/server.hpp"
#include "support/eventually.hpp"
#include "support/net/process_facts.hpp"
#include "support/sanitized.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {
namespace {

using Catch::Matchers::ContainsSubstring;
using Catch::Matchers::StartsWith;

constexpr std::size_t one_mib = std::size_t{1} << 20;

void leave_address_space(std::size_t bytes) { set_soft_limit(RLIMIT_AS, size_in_status("VmSize") + bytes); }

/// The address space that the maps of the data files take.
std::size_t mapped_data_bytes() {
  std::size_t bytes = 0;
  std::ifstream maps("/proc/self/maps");
  for (std::string line; std::getline(maps, line);) {
    if (!line.ends_with("/data.mdb")) continue;
    bytes += std::stoull(line.substr(line.find('-') + 1), nullptr, 16) - std::stoull(line, nullptr, 16);
  }
  return bytes;
}

/// Calls `set_limit` before each open. Sends until the node is full, reopens it, drains it and sends again.
/// Returns the error that refused the sends, or what went wrong.
std::string fill_and_drain(const NodeOptions& options, std::size_t bytes_min, void (*set_limit)()) {
  const std::string body(200'000, 'x');
  std::size_t sent = 0;
  Error refusal;
  {
    set_limit();
    auto node = Node::open(options).value();
    const auto queue = node.create_queue("orders").value();
    // A refusal may be followed by a checkpoint that makes room.
    const bool is_filled = eventually([&] {
      auto result = queue.send(body);
      for (; result; result = queue.send(body)) ++sent;
      refusal = result.error();
      return refusal.code != errc::storage_full || sent * body.size() >= bytes_min;
    });
    if (!is_filled) return fmt::format("only {} bytes were stored", sent * body.size());
    node.close().value();
  }
  set_limit();
  auto node = Node::open(options).value();
  const auto queue = node.open_queue("orders").value();
  while (sent > 0) {
    const auto received = queue.receive_and_delete({.max_messages = 10}).value();
    if (received.empty()) return fmt::format("{} messages are missing", sent);
    sent -= received.size();
  }
  if (!eventually([&] { return queue.send(body).has_value(); })) return "still full after it was drained";
  return refusal.text();
}

TEST_CASE("process: the maps take at most half of a limited address space", "[process]") {
  const TemporaryDirectory directory;
  CHECK_THAT(in_child([&] {
               const auto log = std::make_shared<RecordedLog>();
               leave_address_space(2048 * one_mib);
               auto node = Node::open({.data_dir = directory.inside("data"), .observer = log}).value();
               const std::size_t mapped = mapped_data_bytes() / one_mib;
               if (mapped < 900 || mapped > 1024 + 2) return fmt::format("{} MiB are mapped", mapped);
               return log->warnings();
             }),
             ContainsSubstring("ulimit -v is"));
}

TEST_CASE("process: each further node takes a smaller part of the free address space", "[process]") {
  const TemporaryDirectory directory;
  CHECK(in_child([&] {
          const auto first = Node::open({.data_dir = directory.inside("first")}).value();
          const auto second = Node::open({.data_dir = directory.inside("second")}).value();
          const std::size_t before = mapped_data_bytes();
          leave_address_space(4096 * one_mib);
          const auto third = Node::open({.data_dir = directory.inside("third")}).value();
          const std::size_t mapped = (mapped_data_bytes() - before) / one_mib;
          return mapped >= 900 && mapped <= 1024 + 2 ? "a quarter" : fmt::format("{} MiB", mapped);
        }) == "a quarter");
}

TEST_CASE("process: a full map is storage_full, names ulimit -v, and can be drained", "[process]") {
  const TemporaryDirectory directory;
  // The limit is lifted at the first log line, when the maps exist: a sanitizer needs much more to run.
  struct Lifter final : Observer {
    void log(LogLevel, std::string_view) noexcept override { set_soft_limit(RLIMIT_AS, RLIM_INFINITY); }
  };
  const std::string refusal = in_child([&] {
    return fill_and_drain({.data_dir = directory.inside("data"), .observer = std::make_shared<Lifter>()},
                          16 * one_mib, [] { leave_address_space(160 * one_mib); });
  });
  CHECK_THAT(refusal, StartsWith("storage_full") && ContainsSubstring("ulimit -v is"));
}

// What glibc's arenas leave for the heap depends on the limit, so several are tried.
TEST_CASE("process: under ulimit -v, a node fails with the true cause and loses nothing", "[process]") {
  if (is_sanitized) return;  // a sanitizer ends the process when it cannot map memory
  const TemporaryDirectory directory;
  const NodeOptions options{.data_dir = directory.inside("data"), .call_timeout = wait_limit};
  const std::size_t free_mib = GENERATE(range(320U, 448U, 16U));
  const std::string outcome = in_child([&] {
    leave_address_space(free_mib * one_mib);
    const std::string body(2'000'000, 'x');
    std::size_t sent = 0;
    try {
      auto node = Node::open(options).value();
      const auto queue = node.create_queue("orders", {.max_message_size = 4 * one_mib}).value();
      auto result = queue.send(body);
      for (; result; result = queue.send(body)) ++sent;
      return fmt::format("{} sent, then {}", sent, result.error().text());
    } catch (const std::bad_alloc&) {
      return fmt::format("{} sent, then out of memory", sent);
    }
  });
  CAPTURE(free_mib, outcome);
  REQUIRE_THAT(outcome, ContainsSubstring(" sent, then ") &&
                            (ContainsSubstring("ulimit -v is") || ContainsSubstring("out of memory")));
  // The next child would inherit the arenas of a node in this process.
  const std::string stored = in_child([&] {
    auto node = Node::open(options).value();
    const auto queue = node.open_queue("orders").value();
    std::size_t messages = 0;
    while (!queue.receive_and_delete().value().empty()) ++messages;
    return std::to_string(messages);
  });
  CHECK(std::stoul(stored) >= std::stoul(outcome));
}

TEST_CASE("process: ulimit -f is storage_full, not SIGXFSZ", "[process]") {
  const TemporaryDirectory directory;
  const NodeOptions options{.data_dir = directory.inside("data")};
  CHECK_THAT(in_child([&] {
               return fill_and_drain(options, 8 * one_mib,
                                     [] { set_soft_limit(RLIMIT_FSIZE, 16 * one_mib); });
             }),
             StartsWith("storage_full") && ContainsSubstring("ulimit -f is 16384 KiB"));
  CHECK_THAT(in_child([&] {
               set_soft_limit(RLIMIT_FSIZE, 2 * one_mib);
               return Node::open(options).error().text();
             }),
             StartsWith("limit_exceeded") && ContainsSubstring("ulimit -f is 2048 KiB"));
}

TEST_CASE("process: a directory that does not fit the address space names ulimit -v", "[process]") {
  const TemporaryDirectory directory;
  const NodeOptions options{.data_dir = directory.inside("data")};
  REQUIRE(Node::open(options).value().close());
  std::filesystem::resize_file(directory.inside("data/state/data.mdb"), 4096 * one_mib);
  CHECK_THAT(in_child([&] {
               leave_address_space(1024 * one_mib);
               return Node::open(options).error().text();
             }),
             StartsWith("limit_exceeded") && ContainsSubstring("ulimit -v is"));
}

TEST_CASE("process: the maps are sized by the disk", "[process]") {
  const TemporaryDirectory directory;
  const auto node = Node::open({.data_dir = directory.inside("data")}).value();
  const std::size_t disk = std::filesystem::space(directory.path()).capacity;
  // The state gets twice the disk and at least 64 GiB, and the log a quarter of that.
  CHECK(mapped_data_bytes() <= std::max(2 * disk, std::size_t{64} << 30) / 4 * 5 + 512 * one_mib);
}

TEST_CASE("process: the maps of 1,000 nodes on a huge disk leave address space to each and to the host",
          "[process]") {
  if (is_sanitized) return;  // a sanitizer keeps most of the address space for itself
  CHECK(in_child([]() -> std::string {
          const auto can_map = [](std::uint64_t size) {
            return ::mmap(nullptr, size, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0) != MAP_FAILED;
          };
          std::list<storage::OpenNodeCount> nodes;
          while (nodes.size() < 1'000) {
            const storage::MapBounds bounds{.disk_size = std::uint64_t{1} << 50,
                                            .other_nodes = nodes.emplace_back(false).others()};
            const auto plan = storage::plan_maps({}, bounds).value();
            const bool is_mapped = can_map(plan.log.map_size) && can_map(plan.state.map_size) &&
                                   (!plan.is_limited() || can_map(plan.state.map_size));
            if (!is_mapped || plan.state.map_size < 512 * one_mib)
              return fmt::format("node {} gets {} bytes", nodes.size(), plan.state.map_size);
          }
          return can_map(std::uint64_t{256} << 30) ? "" : "the host cannot map 256 GiB";
        }) == "");
}

TEST_CASE("process: the error for a thread that finds no address space names ulimit -v", "[process]") {
  if (is_sanitized) return;  // a sanitizer ends the process when it cannot map memory
  CHECK_THAT(in_child([] {
               leave_address_space(one_mib / 2);
               return os::shortage(EAGAIN).text();
             }),
             ContainsSubstring("no memory or address space is left for a stack") &&
                 ContainsSubstring("ulimit -v is"));
}

/// Makes `mmap` of 32 GiB or more fail with EINVAL, as valgrind does. Sanitizers use MAP_FIXED, which passes.
void refuse_large_maps() {
  constexpr unsigned high_half = std::endian::native == std::endian::little ? 4 : 0;
  std::array<sock_filter, 8> filter{{
      BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(seccomp_data, nr)),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_mmap, 0, 5),
      BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(seccomp_data, args[3]) + (4 - high_half)),
      BPF_JUMP(BPF_JMP | BPF_JSET | BPF_K, MAP_FIXED, 3, 0),
      BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(seccomp_data, args[1]) + high_half),
      BPF_JUMP(BPF_JMP | BPF_JGE | BPF_K, 8, 0, 1),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EINVAL),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
  }};
  install_filter(filter);
}

TEST_CASE("process: a node and a backup work where large maps are refused, as under valgrind", "[process]") {
  const TemporaryDirectory directory;
  CHECK(in_child([&] {
          refuse_large_maps();
          auto node = Node::open({.data_dir = directory.inside("data")}).value();
          (void)node.create_queue("orders").value().send("kept").value();
          node.close().value();
          (void)backup(directory.inside("data"), directory.inside("copy")).value();
          (void)restore(directory.inside("copy"), directory.inside("restored")).value();
          node = Node::open({.data_dir = directory.inside("restored")}).value();
          return std::string(node.open_queue("orders").value().receive().value().at(0).body());
        }) == "kept");
}

/// Runs `attempt` with 0, 1, 2, ... free descriptors until it succeeds. Returns the errors that do not name
/// the limit.
template <class Attempt>
std::string errors_with_few_descriptors(Attempt attempt) {
  std::string wrong;
  for (rlim_t spare = 0; spare < 40; ++spare) {
    const std::string outcome = in_child([&] {
      const int lowest_free = ::dup(0);
      ::close(lowest_free);
      set_soft_limit(RLIMIT_NOFILE, static_cast<rlim_t>(lowest_free) + spare);
      const auto result = attempt();
      return result ? std::string() : result.error().text();
    });
    if (outcome.empty()) return spare == 0 ? "it needs no descriptor" : wrong;
    if (outcome.starts_with("exception") || !outcome.contains("ulimit -n is"))
      wrong += fmt::format("with {}: {}\n", spare, outcome);
  }
  return wrong + "it never succeeded";
}

TEST_CASE("process: a shortage of descriptors is named, and is not taken for damage",
          "[process][no_descriptors]") {
  const TemporaryDirectory directory;
  const NodeOptions options{.data_dir = directory.inside("data")};
  CHECK(errors_with_few_descriptors([&] { return Node::open(options); }) == "");
  {
    auto node = Node::open(options).value();
    REQUIRE(node.create_queue("orders").value().send("kept"));
    REQUIRE(node.close());
  }
  CHECK(errors_with_few_descriptors([&] { return Node::open(options); }) == "");
  CHECK(errors_with_few_descriptors([&]() -> Result<void> {
          const auto found = inspect(options.data_dir, {.check = true});
          if (!found) return found.error();
          return found->damage_count == 0 ? Error() : Error(errc::corrupt, "damage was reported");
        }) == "");
  const auto fresh = [&] { return directory.inside(std::to_string(::getpid())); };
  CHECK(errors_with_few_descriptors([&] { return backup(options.data_dir, fresh()); }) == "");
  REQUIRE(backup(options.data_dir, directory.inside("copy")));
  CHECK(errors_with_few_descriptors([&] { return restore(directory.inside("copy"), fresh()); }) == "");
  auto node = Node::open(options).value();
  CHECK(node.open_queue("orders").value().receive().value().at(0).body() == "kept");
}

TEST_CASE("process: servers and clients name a shortage of descriptors instead of throwing",
          "[process][no_descriptors]") {
  const std::string scheme = GENERATE("shm", "tcp");
  CAPTURE(scheme);
  const TemporaryDirectory directory;
  const std::string address = scheme == "shm" ? "shm://" + directory.inside("socket") : "tcp://127.0.0.1:0";
  CHECK(errors_with_few_descriptors([&]() -> Result<void> {
          auto node = Node::open({.data_dir = directory.inside("data")});
          if (!node) return node.error();
          return Server::start(*node, {address}).error();
        }) == "");
  // The port is bound but nobody listens, so a client that has its descriptors gets as far as that.
  const storage::Descriptor bound(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
  sockaddr_in name{
      .sin_family = AF_INET, .sin_port = 0, .sin_addr = {htonl(INADDR_LOOPBACK)}, .sin_zero = {}};
  socklen_t size = sizeof name;
  REQUIRE(::bind(bound.number(), reinterpret_cast<sockaddr*>(&name), size) == 0);
  REQUIRE(::getsockname(bound.number(), reinterpret_cast<sockaddr*>(&name), &size) == 0);
  const std::string unheard =
      scheme == "shm" ? address : fmt::format("tcp://127.0.0.1:{}", ntohs(name.sin_port));
  CHECK(errors_with_few_descriptors([&]() -> Result<void> {
          const Error error = Client::connect({unheard}).error();
          const bool has_dialled =
              error.detail.contains("no server is listening") || error.detail.contains("refused");
          return has_dialled ? Error() : error;
        }) == "");
}

TEST_CASE("process: nodes, servers and clients name a shortage of threads instead of throwing", "[process]") {
  const std::string scheme = GENERATE("shm", "tcp");
  CAPTURE(scheme);
  const FaultsUntilEnd end;
  const TemporaryDirectory directory;
  const std::string address = scheme == "shm" ? "shm://" + directory.inside("socket") : "tcp://127.0.0.1:0";
  const auto with_fewest_threads = [](const auto& attempt) {
    for (int threads = 0;; ++threads) {
      faults().threads_left = threads;
      auto result = attempt();
      faults().threads_left = -1;
      if (result) return std::move(result).value();
      REQUIRE_THAT(result.error().text(),
                   StartsWith("limit_exceeded") && ContainsSubstring("cannot create more threads"));
    }
  };
  const auto log = std::make_shared<RecordedLog>();
  auto node = with_fewest_threads(
      [&] { return Node::open({.data_dir = directory.inside("data"), .observer = log}); });
  const auto queue = node.create_queue("orders").value();
  faults().threads_left = 0;  // the thread for callbacks starts on first use
  queue.send_async("x", {}, [](const Result<Sent>&) {});
  CHECK(eventually([&] { return log->warnings().contains("cannot create more threads"); }));
  const auto server = with_fewest_threads([&] { return Server::start(node, {address}, {.insecure = true}); });
  auto client = with_fewest_threads([&] { return Client::connect(server.addresses()); });
  CHECK(client.open_queue("orders"));
}

}  // namespace
}  // namespace peerq::test
