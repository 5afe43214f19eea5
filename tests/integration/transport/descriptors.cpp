// A process that runs out of file descriptors: listeners pause and log the cause, and everything works again
// once descriptors are available.

#include <netinet/in.h>
#include <sys/resource.h>
#include <sys/socket.h>

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <chrono>
#include <cstdlib>
#include <ctime>
#include <list>
#include <optional>
#include <thread>
#include <vector>

#include "integration/support/opened.hpp"
#include "integration/support/recorded_log.hpp"
#include "integration/support/recorder.hpp"
#include "peerq/client.hpp"
#include "peerq/server.hpp"
#include "support/certificates.hpp"
#include "support/eventually.hpp"
#include "support/raw_socket.hpp"
#include "support/temporary_directory.hpp"
#include "transports/shm/socket_file.hpp"

namespace peerq::test {
namespace {

std::string address_to_listen_at(const std::string& scheme, const TemporaryDirectory& directory) {
  return scheme == "shm" ? "shm://" + directory.inside("socket") : "tcp://127.0.0.1:0";
}

TEST_CASE("descriptors: a listener logs that it has reached its limit of connections") {
  const std::string scheme = GENERATE("tcp", "shm");
  CAPTURE(scheme);
  const TemporaryDirectory directory;
  const auto log = std::make_shared<RecordedLog>();
  const auto transport = scheme == "shm" ? make_shm_transport() : make_tcp_transport();
  const RecordingHost host(*transport, address_to_listen_at(scheme, directory),
                           {.connections_max = 1, .observer = log});
  const auto only = dial(*transport, host.address());
  const std::string line =
      host.address() + ": not accepting connections: the limit of 1 connections is reached";
  CHECK(eventually([&] { return log->count(LogLevel::warning, line) > 0; }));
}

using Catch::Matchers::ContainsSubstring;

/// While it lives, the process cannot open a descriptor with the number `limit` or above.
class NoDescriptors {
 public:
  explicit NoDescriptors(rlim_t limit = 0) {
    REQUIRE(::getrlimit(RLIMIT_NOFILE, &before_) == 0);
    const rlimit none{limit, before_.rlim_max};
    REQUIRE(::setrlimit(RLIMIT_NOFILE, &none) == 0);
  }
  NoDescriptors(const NoDescriptors&) = delete;
  NoDescriptors& operator=(const NoDescriptors&) = delete;
  ~NoDescriptors() { ::setrlimit(RLIMIT_NOFILE, &before_); }

 private:
  rlimit before_{};
};

/// A socket that is made while there are descriptors, and connected to a listener later.
class LateCaller {
 public:
  explicit LateCaller(std::string address)
      : address_(std::move(address)),
        socket_(is_shm() ? shm::make_socket()
                         : os::Descriptor(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0))) {}

  bool connect() const {
    if (is_shm())
      return shm::connect_to(socket_, address_.substr(address_.find('/') + 2)) ==
             shm::ConnectResult::connected;
    sockaddr_in to{};
    to.sin_family = AF_INET;
    to.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    to.sin_port = htons(static_cast<std::uint16_t>(std::stoi(address_.substr(address_.rfind(':') + 1))));
    return ::connect(socket_.number(), reinterpret_cast<const sockaddr*>(&to), sizeof to) == 0;
  }

 private:
  bool is_shm() const { return address_.starts_with("shm://"); }

  std::string address_;
  os::Descriptor socket_;
};

TEST_CASE("descriptors: a server logs why it accepts nobody, serves its clients, and recovers",
          "[no_descriptors]") {
  const std::string scheme = GENERATE("tcp", "shm");
  CAPTURE(scheme);
  LoggedNode opened;
  auto server =
      Server::start(opened.node, {address_to_listen_at(scheme, opened.directory)}, {.insecure = true})
          .value();
  const std::string address = server.addresses().front();
  auto early = Client::connect({address}).value();
  const Queue queue = early.create_queue("orders").value();
  const LateCaller caller(address);
  {
    const NoDescriptors shortage;
    REQUIRE(caller.connect());
    const std::string line = address + ": not accepting connections: Too many open files (ulimit -n is 0)";
    CHECK(eventually([&] { return opened.log->count(LogLevel::warning, line) > 0; }));
    CHECK(queue.send("during the shortage").has_value());
  }
  auto late = Client::connect({address}).value();
  CHECK(late.open_queue("orders").value().receive().value().at(0).body() == "during the shortage");
  CHECK(opened.log->count(LogLevel::info, address + ": accepting connections again") == 1);
}

TEST_CASE("descriptors: clients leave the last descriptors to the application", "[no_descriptors]") {
  const std::string scheme = GENERATE("tcp", "shm");
  CAPTURE(scheme);
  LoggedNode opened;
  auto server =
      Server::start(opened.node, {address_to_listen_at(scheme, opened.directory)}, {.insecure = true})
          .value();
  std::list<LateCaller> callers;
  for (int i = 0; i < 100; ++i) callers.emplace_back(server.addresses().front());
  const rlim_t lowest_free = static_cast<rlim_t>(os::Descriptor(::dup(0)).number());
  const NoDescriptors shortage(lowest_free + 50);
  for (const LateCaller& caller : callers) REQUIRE(caller.connect());
  CHECK(eventually([&] { return opened.log->count(LogLevel::warning, "Too many open files") > 0; }));
  std::vector<os::Descriptor> own;
  for (int i = 0; i < 10; ++i) CHECK(own.emplace_back(::dup(0)).number() >= 0);
}

TEST_CASE("descriptors: a paused listener stays idle when one of its connections ends", "[no_descriptors]") {
  const auto log = std::make_shared<RecordedLog>();
  const auto transport = make_tcp_transport({.first_byte_time = {}});
  RecordingHost host(*transport, "tcp://127.0.0.1:0", {.observer = log});
  std::optional<RawSocket> first(host.address());
  const auto accepted = host.accepted(0);
  const LateCaller caller(host.address());
  {
    const NoDescriptors shortage;
    REQUIRE(caller.connect());
    CHECK(eventually([&] { return log->count(LogLevel::warning, "Too many open files") > 0; }));
    first.reset();
    REQUIRE(accepted.recorder->end() != errc::ok);
    const std::clock_t before = std::clock();
    std::this_thread::sleep_for(std::chrono::seconds(1));
    // Processor time, which the load of the machine does not raise.
    CHECK(std::clock() - before < CLOCKS_PER_SEC / 20);
    CHECK(log->count(LogLevel::warning, "") == 1);
  }
  CHECK(eventually([&] { return host.accepted_count() == 2; }));
}

TEST_CASE("descriptors: listening without any fails with limit_exceeded, and works later",
          "[no_descriptors]") {
  const TemporaryDirectory directory;
  const auto files = self_signed(directory.path(), "server");
  const auto transport =
      make_tcp_transport({.tls = {.certificate_file = files.certificate, .key_file = files.key}});
  const RecordingHost running(*transport, "tcp://127.0.0.1:0");
  const std::string address = GENERATE("tcp://127.0.0.1:0", "tls://127.0.0.1:0");
  const auto listen = [&] { return transport->listen(address, {}, [](const auto&) { return nullptr; }); };
  {
    const NoDescriptors shortage;
    const auto refused = listen();
    REQUIRE(refused.error() == errc::limit_exceeded);
    CHECK_THAT(refused.error().detail, ContainsSubstring("Too many open files"));
  }
  CHECK(listen().has_value());
}

TEST_CASE("descriptors: the system's certificate authorities are loaded once there are some again",
          "[no_descriptors]") {
  const TemporaryDirectory directory;
  const Authority authority(directory.path(), "authority");
  const auto files = authority.issue("server");
  REQUIRE(::setenv("SSL_CERT_FILE", authority.file().c_str(), 1) == 0);
  const auto listening =
      make_tcp_transport({.tls = {.certificate_file = files.certificate, .key_file = files.key}});
  const RecordingHost host(*listening, "tls://127.0.0.1:0");
  const auto dialling = make_tcp_transport();
  {
    const NoDescriptors shortage;
    const auto identity = dialling->own_identity(host.address());
    CHECK((!identity && identity.error() == errc::limit_exceeded));
  }
  CHECK(dial(*dialling, host.address()).recorder->opens());
  ::unsetenv("SSL_CERT_FILE");
}

TEST_CASE("descriptors: time zones work again after a shortage at their first use", "[no_descriptors]") {
  OpenedNode opened;
  const Queue queue = opened.node.create_queue("reports").value();
  const ScheduleOptions daily{.specification = "@daily", .zone = "Africa/Maputo"};
  {
    const NoDescriptors shortage;
    const auto refused = queue.put_schedule("daily", daily);
    REQUIRE(refused.error() == errc::limit_exceeded);
    CHECK_THAT(refused.error().detail, ContainsSubstring("Too many open files"));
  }
  CHECK(queue.put_schedule("daily", daily).has_value());
}

}  // namespace
}  // namespace peerq::test
