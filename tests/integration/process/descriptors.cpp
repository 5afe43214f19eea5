// peerq's descriptors inside a host process: their numbers, and what child processes get of them.

#include <fcntl.h>
#include <fmt/format.h>
#include <netinet/in.h>
#include <sys/file.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <csignal>
#include <cstdio>
#include <filesystem>
#include <fstream>
#include <memory>
#include <set>
#include <string>

#include "integration/support/child_process.hpp"
#include "peerq/peerq.hpp"
#include "peerq/server.hpp"
#include "support/certificates.hpp"
#include "support/eventually.hpp"
#include "support/net/process_facts.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {
namespace {

void close_standard_descriptors() {
  for (const int standard : {0, 1, 2}) ::close(standard);
}

std::string descriptor_target(int descriptor) {
  std::error_code closed;
  return std::filesystem::read_symlink(fmt::format("/proc/self/fd/{}", descriptor), closed).string();
}

/// Lists whatever is open below descriptor 3, except /dev/null.
std::string on_standard_descriptors() {
  std::string found;
  for (const int standard : {0, 1, 2}) {
    const std::string target = descriptor_target(standard);
    if (!target.empty() && target != "/dev/null") found += fmt::format("{} is {}; ", standard, target);
  }
  return found;
}

/// A node with a queue, and the options to serve it over one scheme.
struct ServedNode {
  ServedNode(const TemporaryDirectory& directory, const std::string& scheme)
      : address(scheme == "shm" ? "shm://" + directory.inside("socket") : scheme + "://127.0.0.1:0"),
        node(Node::open({.data_dir = directory.inside("data")}).value()) {
    if (!node.open_queue("orders")) (void)node.create_queue("orders").value();
    if (scheme != "tls") return;
    const Authority authority(directory.path(), "authority");
    const auto files = authority.issue("server");
    server_options.tls = {.certificate_file = files.certificate, .key_file = files.key};
    client_options.tls.authority_file = authority.file();
  }

  Server start() const { return Server::start(node, {address}, server_options).value(); }
  Client connect(const Server& server) const {
    return Client::connect(server.addresses(), client_options).value();
  }

  std::string address;
  Node node;
  ServerOptions server_options{.insecure = true};
  ClientOptions client_options{.connect_timeout = wait_limit};
};

TEST_CASE("process: writing to a closed stdout or stderr does not damage the directory", "[process]") {
  const TemporaryDirectory directory;
  const NodeOptions options{.data_dir = directory.inside("data")};
  CHECK(in_child([&] {
          close_standard_descriptors();
          auto node = Node::open(options).value();
          (void)node.create_queue("orders").value().send("kept").value();
          const std::string line(10'000, 'x');
          std::string found = on_standard_descriptors();
          for (const int standard : {0, 1, 2}) {
            if (::write(standard, line.data(), line.size()) >= 0) found += "a write succeeded; ";
          }
          return found;
        }) == "");
  auto node = Node::open(options).value();
  const auto received = node.open_queue("orders").value().receive().value();
  REQUIRE(received.size() == 1);
  CHECK(received[0].body() == "kept");
}

TEST_CASE("process: backup, restore and inspect keep their files above descriptor 2", "[process]") {
  const TemporaryDirectory directory;
  const std::string data = directory.inside("data");
  const std::string copy = directory.inside("copy");
  CHECK(in_child([&] {
          std::string found;
          int reports = 0;
          const auto progress = [&](const Progress&) {
            found += on_standard_descriptors();
            ++reports;
          };
          const auto run = [&](const char* name, const auto& operation) {
            close_standard_descriptors();
            reports = 0;
            (void)operation().value();
            if (reports == 0) found += fmt::format("{} reported no progress; ", name);
          };
          auto node = Node::open({.data_dir = data}).value();
          (void)node.create_queue("orders").value().send("kept").value();
          run("Node::backup", [&] { return node.backup(directory.inside("live"), {.progress = progress}); });
          node.close().value();
          run("backup", [&] { return backup(data, copy, {.progress = progress}); });
          run("restore", [&] { return restore(copy, directory.inside("restored"), {.progress = progress}); });
          run("inspect", [&] { return inspect(data, {.check = true, .progress = progress}); });
          return found;
        }) == "");
}

TEST_CASE("process: servers and clients keep their sockets above descriptor 2", "[process]") {
  const std::string scheme = GENERATE("shm", "tcp", "tls");
  CAPTURE(scheme);
  const TemporaryDirectory directory;
  CHECK(in_child([&] {
          const ServedNode served(directory, scheme);
          close_standard_descriptors();
          const auto server = served.start();
          if (auto found = on_standard_descriptors(); !found.empty()) return "server: " + found;
          close_standard_descriptors();
          auto client = served.connect(server);
          (void)client.open_queue("orders").value().send("one").value();
          return on_standard_descriptors();
        }) == "");
}

TEST_CASE("process: a connection accepted after stdin was closed stays above descriptor 2", "[process]") {
  const std::string scheme = GENERATE("shm", "tcp");
  CAPTURE(scheme);
  const TemporaryDirectory directory;
  CHECK(in_child([&] {
          const ServedNode served(directory, scheme);
          const auto server = served.start();
          // A plain socket that exists already: the server is the only one to create a descriptor.
          sockaddr_un local{.sun_family = AF_UNIX, .sun_path = {}};
          directory.inside("socket").copy(local.sun_path, sizeof(local.sun_path) - 1);
          sockaddr_in inet{
              .sin_family = AF_INET, .sin_port = 0, .sin_addr = {htonl(INADDR_LOOPBACK)}, .sin_zero = {}};
          const std::string& address = server.addresses()[0];
          const bool is_local = scheme == "shm";
          if (!is_local)
            inet.sin_port =
                htons(static_cast<std::uint16_t>(std::stoi(address.substr(address.rfind(':') + 1))));
          const int socket = ::socket(is_local ? AF_UNIX : AF_INET, SOCK_STREAM, 0);
          close_standard_descriptors();
          const int result = is_local ? ::connect(socket, reinterpret_cast<sockaddr*>(&local), sizeof local)
                                      : ::connect(socket, reinterpret_cast<sockaddr*>(&inet), sizeof inet);
          if (result != 0) return std::string("connect failed");
          if (!eventually([] { return ::fcntl(0, F_GETFD) >= 0; })) return std::string("not accepted");
          std::string found = on_standard_descriptors();
          ::close(socket);  // or the server waits for it
          return found;
        }) == "");
}

/// What a program started with `exec` has open, without the descriptor numbers.
std::multiset<std::string> inherited_files() {
  const std::unique_ptr<FILE, int (*)(FILE*)> output(::popen("readlink /proc/self/fd/*", "re"), ::pclose);
  std::multiset<std::string> targets;
  std::array<char, 4096> line{};
  while (std::fgets(line.data(), line.size(), output.get()) != nullptr) {
    if (!std::string_view(line.data()).starts_with("pipe:")) targets.emplace(line.data());
  }
  return targets;
}

TEST_CASE("process: a spawned program inherits no descriptor of peerq", "[process]") {
  const std::string scheme = GENERATE("shm", "tcp", "tls");
  CAPTURE(scheme);
  const TemporaryDirectory directory;
  const auto before = inherited_files();
  const ServedNode served(directory, scheme);
  const auto server = served.start();
  auto client = served.connect(server);
  REQUIRE(client.open_queue("orders").value().send("one"));
  CHECK(inherited_files() == before);
}

/// Forks a child that sleeps until it is killed.
pid_t fork_sleeper() {
  const pid_t child = ::fork();
  if (child != 0) return child;
  ::alarm(300);  // in case the test dies first
  for (;;) ::pause();
}

/// Makes this process the parent of an orphan, so that the test can kill and reap it.
struct Orphan {
  Orphan() { ::prctl(PR_SET_CHILD_SUBREAPER, 1); }
  Orphan(const Orphan&) = delete;
  Orphan& operator=(const Orphan&) = delete;
  ~Orphan() {
    if (process > 0 && ::kill(process, SIGKILL) == 0) ::waitpid(process, nullptr, 0);
    ::prctl(PR_SET_CHILD_SUBREAPER, 0);
  }
  pid_t process = 0;
};

TEST_CASE("process: a forked child keeps neither the directory nor the sockets of its killed parent",
          "[process]") {
  const std::string scheme = GENERATE("shm", "tcp");
  CAPTURE(scheme);
  const TemporaryDirectory directory;
  Orphan orphan;
  const pid_t parent = crash::start_fork([&] {
    const ServedNode served(directory, scheme);
    const auto server = served.start();
    auto client = served.connect(server);
    (void)client.open_queue("orders").value().send("kept").value();
    std::ofstream(directory.inside("report")) << fork_sleeper() << ' ' << server.addresses()[0] << '\n';
    return ::raise(SIGKILL);
  });
  REQUIRE(crash::wait_for(parent).signal == SIGKILL);
  std::string address;
  std::ifstream(directory.inside("report")) >> orphan.process >> address;
  REQUIRE(orphan.process > 0);

  const auto sockets_of = [](const std::string& process) {
    auto sockets = open_files(process);
    std::erase_if(sockets, [](const std::string& file) { return !file.starts_with("socket:"); });
    return std::set(sockets.begin(), sockets.end());
  };
  CHECK(eventually([&] { return sockets_of(std::to_string(orphan.process)) == sockets_of("self"); }));
  ServedNode served(directory, scheme);
  served.address = address;
  const auto server = served.start();
  CHECK(served.connect(server).open_queue("orders").value().receive().value().at(0).body() == "kept");
}

TEST_CASE("process: the lock excludes a plain flock, as other versions take it, and the reverse",
          "[process]") {
  const TemporaryDirectory directory;
  const NodeOptions options{.data_dir = directory.inside("data")};
  auto node = Node::open(options).value();
  const int other = ::open(directory.inside("data/LOCK").c_str(), O_RDWR | O_CLOEXEC);
  REQUIRE(other >= 0);
  // A child that has come and gone must not have released it.
  REQUIRE(crash::wait_for(crash::start_fork([] { return 0; })).clean());
  CHECK(::flock(other, LOCK_EX | LOCK_NB) != 0);
  CHECK(Node::open(options).error() == errc::data_dir_locked);
  REQUIRE(node.close());
  CHECK(::flock(other, LOCK_EX | LOCK_NB) == 0);
  CHECK(Node::open(options).error() == errc::data_dir_locked);
  ::close(other);
  CHECK(Node::open(options));
}

}  // namespace
}  // namespace peerq::test
