// The environment of a data directory: its parent, its file system, and its removal while it is open.

#include <sys/stat.h>
#include <unistd.h>

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <cstdlib>
#include <filesystem>
#include <string>

#include "integration/support/child_process.hpp"
#include "integration/support/interposed.hpp"
#include "integration/support/opened.hpp"
#include "integration/support/recorded_log.hpp"
#include "peerq/peerq.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {
namespace {

using Catch::Matchers::ContainsSubstring;

TEST_CASE("process: a backup, a restore and a salvage read their paths as an open does (S89)", "[process]") {
  const TemporaryDirectory directory;
  const std::string errors = in_child([&] {
    std::filesystem::current_path(directory.path());
    std::filesystem::create_directory("home");
    ::setenv("HOME", directory.inside("home").c_str(), 1);
    Node::open({.data_dir = "~/data"}).value().close().value();
    backup("~/data", "~/copy").value();
    restore("~/copy", "~/restored").value();
    salvage("~/restored", "~/salvaged").value();
    inspect("~/salvaged").value();
    return backup("~/data", "s3://bucket/copy").error().text();
  });
  CHECK_THAT(errors, ContainsSubstring("is an address"));
  CHECK(std::filesystem::exists(directory.inside("home/salvaged/FORMAT")));
  CHECK_FALSE(std::filesystem::exists(directory.inside("~")));
}

TEST_CASE("process: directories can be created below a parent that cannot be listed", "[process]") {
  constexpr uid_t nobody = 65'534;
  const bool is_root = ::geteuid() == 0;
  // Searchable only: the directories were prepared by an administrator. Also writable: peerq creates them.
  const bool is_prepared = GENERATE(true, false);
  CAPTURE(is_prepared);
  const TemporaryDirectory parent;
  for (const char* name : {"data", "copy", "restored", "peer"}) {
    if (!is_prepared) break;
    REQUIRE(std::filesystem::create_directory(parent.inside(name)));
    if (is_root) REQUIRE(::chown(parent.inside(name).c_str(), nobody, nobody) == 0);
  }
  REQUIRE(::chmod(parent.path().c_str(), is_prepared ? 0111 : 0333) == 0);
  const std::string body = in_child([&] {
    if (is_root && (::setgid(nobody) != 0 || ::setuid(nobody) != 0)) return std::string("setuid failed");
    auto node = Node::open({.data_dir = parent.inside("data")}).value();
    (void)node.create_queue("orders").value().send("kept").value();
    (void)node.backup(parent.inside("copy")).value();
    (void)restore(parent.inside("copy"), parent.inside("restored")).value();
    (void)peer_id_of(parent.inside(is_prepared ? "peer" : "peer/below")).value();
    auto restored = Node::open({.data_dir = parent.inside("restored")}).value();
    return std::string(restored.open_queue("orders").value().receive().value().at(0).body());
  });
  REQUIRE(::chmod(parent.path().c_str(), 0700) == 0);
  CHECK(body == "kept");
}

TEST_CASE("process: no send is acknowledged after the data files were removed", "[process]") {
  const std::string removed = GENERATE("data", "data/log/data.mdb", "data/log/journal", "data/state");
  const std::string text = removed.ends_with("journal") ? "journal was removed" : "data.mdb was removed";
  CAPTURE(removed);
  LoggedNode opened;
  const auto queue = opened.node.create_queue("orders").value();
  REQUIRE(queue.send("before"));
  std::filesystem::remove_all(opened.directory.inside(removed));
  const auto sent = queue.send("after");
  REQUIRE(sent.error() == errc::node_failed);
  CHECK_THAT(sent.error().detail, ContainsSubstring(text));
  CHECK_THAT(opened.log->warnings(), ContainsSubstring(text));
}

TEST_CASE("process: a directory that is renamed while open keeps working", "[process]") {
  OpenedNode opened;
  const auto queue = opened.node.create_queue("orders").value();
  std::filesystem::rename(opened.directory.inside("data"), opened.directory.inside("moved"));
  REQUIRE(queue.send("kept"));
  REQUIRE(opened.node.close());
  opened.node = Node::open({.data_dir = opened.directory.inside("moved")}).value();
  CHECK(opened.node.open_queue("orders").value().receive().value().at(0).body() == "kept");
}

TEST_CASE("process: a directory on FUSE opens with a warning", "[process]") {
  constexpr long fuse = 0x65735546;
  const FaultsUntilEnd end;
  const TemporaryDirectory directory;
  const auto log = std::make_shared<RecordedLog>();
  const NodeOptions options{.data_dir = directory.inside("data"), .observer = log};
  REQUIRE(Node::open(options).value().close());
  CHECK_THAT(log->warnings(), !ContainsSubstring("FUSE"));
  faults().file_system_type = fuse;
  REQUIRE(Node::open(options).value().close());
  CHECK_THAT(log->warnings(), ContainsSubstring("FUSE") && ContainsSubstring(options.data_dir));
}

}  // namespace
}  // namespace peerq::test
