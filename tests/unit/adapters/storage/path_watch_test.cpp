// When a commit may skip the look-ups of its files.

#include "adapters/storage/disk/path_watch.hpp"

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <memory>
#include <string>

#include "peerq/base/result.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test::path_watch {
namespace {

using storage::PathWatch;

/// The file a/b/file, and a watch of `watched`. Time passes only if a test changes `now`.
struct WatchedFile {
  explicit WatchedFile(const std::string& watched = "a/b/file")
      : watch(std::make_shared<storage::PathEvents>(), {at(watched)}) {
    std::filesystem::create_directories(at("a/b"));
    std::ofstream(at("a/b/file")) << "data";
  }

  std::string at(const std::string& name) const { return std::filesystem::canonical(scratch.path()) / name; }
  int count_look_ups(int checks) {
    int look_ups = 0;
    const auto look_up = [&look_ups] {
      ++look_ups;
      return Result<void>();
    };
    for (int i = 0; i < checks; ++i) REQUIRE(watch.check(look_up, now));
    return look_ups;
  }

  TemporaryDirectory scratch;
  PathWatch watch;
  std::chrono::steady_clock::time_point now;
};

constexpr int many_checks = 3 * PathWatch::look_ups_before_watching;

TEST_CASE("path watch: an unchanged path is looked up at first, and then once in each interval") {
  WatchedFile file;
  CHECK(file.count_look_ups(many_checks) == PathWatch::look_ups_before_watching);
  std::ofstream(file.at("a/b/file"), std::ios::app) << "more";
  std::ofstream(file.at("a/b/other")) << "data";
  std::filesystem::remove(file.at("a/b/other"));
  CHECK(file.count_look_ups(many_checks) == 0);
  file.now += PathWatch::look_up_interval;
  CHECK(file.count_look_ups(many_checks) == 1);
}

TEST_CASE("path watch: every check looks up a path that leads nowhere, until the file is back") {
  WatchedFile file;
  const std::string moved = file.at(GENERATE("a/b/file", "a/b", "a"));
  CAPTURE(moved);
  file.count_look_ups(many_checks);
  std::filesystem::rename(moved, file.at("old"));
  CHECK(file.count_look_ups(many_checks) == many_checks);
  std::filesystem::rename(file.at("old"), moved);
  CHECK(file.count_look_ups(many_checks) == PathWatch::look_ups_before_watching);
}

TEST_CASE("path watch: every check fails once an open file is removed or replaced") {
  WatchedFile file;
  const std::ifstream kept_open(file.at("a/b/file"));
  file.count_look_ups(many_checks);
  SECTION("removed") { std::filesystem::remove(file.at("a/b/file")); }
  SECTION("replaced") {
    std::ofstream(file.at("copy")) << "data";
    std::filesystem::rename(file.at("copy"), file.at("a/b/file"));
  }
  const auto fail = [] { return Result<void>(Error(errc::node_failed)); };
  for (int i = 0; i < many_checks; ++i)
    REQUIRE(file.watch.check(fail, file.now).error() == errc::node_failed);
}

TEST_CASE("path watch: every check looks up a path with a symbolic link") {
  WatchedFile file(GENERATE("folder_link/file", "file_link"));
  std::filesystem::create_symlink(file.at("a/b"), file.at("folder_link"));
  std::filesystem::create_symlink(file.at("a/b/file"), file.at("file_link"));
  CHECK(file.count_look_ups(many_checks) == many_checks);
}

}  // namespace
}  // namespace peerq::test::path_watch
