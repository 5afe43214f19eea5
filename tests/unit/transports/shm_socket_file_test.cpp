// The socket of a listener in the file system.

#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <filesystem>
#include <fstream>
#include <optional>
#include <thread>
#include <vector>

#include "support/temporary_directory.hpp"
#include "transports/shm/socket_file.hpp"

namespace peerq::shm {

namespace {

/// Leaves a socket's file as a process does that was killed.
void leave_stale(const std::string& path) {
  const test::TemporaryDirectory elsewhere;
  const auto file = SocketFile::make(elsewhere.inside("socket"), false);
  REQUIRE(file);
  std::filesystem::rename(elsewhere.inside("socket"), path);
}

mode_t rights_of(const std::string& path) {
  struct stat status{};
  REQUIRE(::stat(path.c_str(), &status) == 0);
  return status.st_mode & 0777;
}

}  // namespace

TEST_CASE("an address is an absolute path", "[transports]") {
  CHECK(path_of("shm:///run/peerq").value() == "/run/peerq");
  for (const std::string address : {"", "shm:", "shm://", "shm:///", "shm://relative", "shm:///folder/",
                                    "tcp:///run/peerq", "/run/peerq"}) {
    CHECK(path_of(address).error() == errc::invalid_argument);
  }
  CHECK(path_of("shm:///" + std::string(106, 'x')));
  CHECK_FALSE(path_of("shm:///" + std::string(107, 'x')));
}

TEST_CASE("a socket's file is its owner's alone, and goes with it", "[transports]") {
  const test::TemporaryDirectory directory;
  const std::string path = directory.inside("socket");
  {
    const auto file = SocketFile::make(path, false);
    REQUIRE(file);
    CHECK(rights_of(path) == 0600);
    CHECK(connect_to(make_socket(), path) == ConnectResult::connected);
    CHECK(SocketFile::make(path, false).error() == errc::in_use);
    CHECK(connect_to(make_socket(), path) == ConnectResult::connected);
  }
  CHECK_FALSE(std::filesystem::exists(path));
  CHECK(connect_to(make_socket(), path) == ConnectResult::no_listener);
  const auto file = SocketFile::make(path, true);
  CHECK(rights_of(path) == 0666);
}

TEST_CASE("the socket of a dead process is replaced, by one of many", "[transports]") {
  const test::TemporaryDirectory directory;
  const std::string path = directory.inside("socket");
  for (int round = 0; round < 50; ++round) {
    leave_stale(path);
    std::vector<std::optional<Result<SocketFile>>> files(4);
    {
      std::vector<std::jthread> threads;
      for (auto& file : files) {
        threads.emplace_back([&] { file.emplace(SocketFile::make(path, false)); });
      }
    }
    CHECK(std::count_if(files.begin(), files.end(), [](const auto& file) { return file->has_value(); }) == 1);
    CHECK(connect_to(make_socket(), path) == ConnectResult::connected);
  }
}

TEST_CASE("a socket of another kind stays, though nobody can connect to it", "[transports]") {
  const test::TemporaryDirectory directory;
  const std::string path = directory.inside("log");
  const os::Descriptor datagrams(::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  sockaddr_un name{.sun_family = AF_UNIX, .sun_path = {}};
  path.copy(name.sun_path, sizeof name.sun_path - 1);
  REQUIRE(::bind(datagrams.number(), reinterpret_cast<const sockaddr*>(&name), sizeof name) == 0);
  CHECK(SocketFile::make(path, false).error() == errc::in_use);
  CHECK(std::filesystem::exists(path));
}

TEST_CASE("a file that is no socket stays", "[transports]") {
  const test::TemporaryDirectory directory;
  const std::string path = directory.inside("notes");
  std::ofstream(path) << "important";
  CHECK(SocketFile::make(path, false).error() == errc::in_use);
  CHECK(std::filesystem::file_size(path) == 9);
  CHECK(SocketFile::make(directory.inside("missing/socket"), false).error() == errc::invalid_argument);
}

TEST_CASE("a listener leaves the file of its successor alone", "[transports]") {
  const test::TemporaryDirectory directory;
  const std::string path = directory.inside("socket");
  auto first = SocketFile::make(path, false);
  REQUIRE(first);
  first->remove();
  const auto second = SocketFile::make(path, false);
  REQUIRE(second);
  {
    const auto gone = std::move(first);
  }
  CHECK(connect_to(make_socket(), path) == ConnectResult::connected);
}

}  // namespace peerq::shm
