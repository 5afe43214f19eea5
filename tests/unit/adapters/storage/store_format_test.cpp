// A store raises its format before it stores an entry or a snapshot that an older release cannot read.

#include "adapters/storage/store_format.hpp"

#include <catch2/catch_test_macros.hpp>
#include <filesystem>
#include <string>

#include "adapters/storage/inspect/inspected_store.hpp"
#include "harness/storage/newer_data.hpp"
#include "harness/storage/streamed_state.hpp"
#include "harness/storage/whole_file.hpp"
#include "peerq/peerq.hpp"
#include "peerq/salvage.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test {
namespace {

std::string format_file_of(const std::string& directory) { return read_file(directory + "/FORMAT"); }

std::uint32_t identity_format_of(const std::string& directory) {
  return storage::inspect_store(directory, {}).value().identity.value().format;
}

/// Creates the store in format 5, as a release before 0.7.0 did, and opens it as the release of `formats`.
std::unique_ptr<port::Store> open_old_store(const std::string& directory,
                                            std::shared_ptr<storage::FormatShare> formats,
                                            bool is_replica = false) {
  REQUIRE(open_store_with_formats(directory, std::make_shared<storage::FormatShare>(5), is_replica));
  return open_store_with_formats(directory, std::move(formats), is_replica).value();
}

std::unique_ptr<port::Store> open_old_store(const std::string& directory, std::uint16_t newest_version) {
  const std::uint32_t newest = storage::format_for_entry_version(newest_version);
  return open_old_store(directory, std::make_shared<storage::FormatShare>(newest));
}

/// A snapshot of a store whose only entry has this version. The entry is passed over, so any version will do.
Chunks snapshot_of_version(const std::string& directory, std::uint16_t version) {
  const auto store = open_store_of_version(directory, version).value();
  commit_entry_of_version(*store, version).value();
  port::QueueMachine& machine = store->queues(data_shard);
  for (const std::uint64_t index : {1U, 2U}) machine.pass(LogIndex(index), Term(1), false, {}).value();
  REQUIRE(machine.freeze(LogIndex(2)));
  machine.write_checkpoint().value();
  machine.finish_checkpoint().value();
  return rest_of(*machine.stream(1 << 20));
}

}  // namespace

TEST_CASE("store format: it stays 5 up to entry version 9, and rises with each later version") {
  const TemporaryDirectory scratch;
  const std::string data = scratch.inside("data");
  auto store = open_old_store(data, 11);
  for (const auto& [version, format] : {std::pair(3, 5U), {9, 5U}, {10, 6U}, {9, 6U}, {11, 7U}, {10, 7U}}) {
    CAPTURE(version);
    commit_entry_of_version(*store, static_cast<std::uint16_t>(version)).value();
    CHECK(format_file_of(data) == "peerq " + std::to_string(format) + '\n');
    CHECK(identity_format_of(data) == format);
  }
  store.reset();
  CHECK(open_store_of_version(data, 10).error() == errc::data_dir_unsupported);
  CHECK(open_store_of_version(data, 11).value()->log().state(data_shard).value().last == LogIndex(7));
  CHECK(format_file_of(data) == "peerq 7\n");

  std::filesystem::remove(data + "/FORMAT");
  CHECK(open_store_of_version(data, 9).error() == errc::data_dir_unsupported);
  CHECK(open_store_of_version(data, 11).has_value());
  CHECK(format_file_of(data) == "peerq 7\n");
}

TEST_CASE("store format: a new directory has 7, and one of an earlier release gets it with its first entry") {
  const TemporaryDirectory scratch;
  REQUIRE(open_store_of_version(scratch.inside("new"), engine::entry_version));
  CHECK(format_file_of(scratch.inside("new")) == "peerq 7\n");
  CHECK(identity_format_of(scratch.inside("new")) == 7);

  const std::string old = scratch.inside("old");
  open_old_store(old, engine::entry_version).reset();
  CHECK(format_file_of(old) == "peerq 5\n");
  Node::open({.data_dir = old}).value().create_queue("jobs").value();
  CHECK(format_file_of(old) == "peerq 7\n");
}

TEST_CASE("store format: an entry is not stored if the format cannot be raised") {
  const TemporaryDirectory scratch;
  const std::string data = scratch.inside("data");
  const auto store = open_old_store(data, 10);
  std::filesystem::remove(data + "/FORMAT");
  std::filesystem::create_directory(data + "/FORMAT");
  CHECK(commit_entry_of_version(*store, 10).error() == errc::node_failed);
  CHECK(store->log().state(data_shard).value().last == LogIndex(1));
}

TEST_CASE("store format: a replica of a spread shard raises that of its root too") {
  const TemporaryDirectory scratch;
  const std::string data = scratch.inside("data");
  const auto formats = std::make_shared<storage::FormatShare>(7);
  const auto root = open_old_store(data, formats);
  const auto first = open_old_store(data + "/shards/4-1", formats, true);
  const auto second = open_old_store(data + "/shards/5-2", formats, true);
  commit_entry_of_version(*first, 11).value();
  CHECK(format_file_of(data + "/shards/5-2") == "peerq 5\n");
  commit_entry_of_version(*second, 10).value();
  CHECK(format_file_of(data + "/shards/4-1") == "peerq 7\n");
  CHECK(format_file_of(data + "/shards/5-2") == "peerq 6\n");
  CHECK(format_file_of(data) == "peerq 7\n");
  CHECK(identity_format_of(data) == 7);
}

TEST_CASE("store format: a wrong digit in FORMAT does not prevent a salvage") {
  const TemporaryDirectory scratch;
  Node::open({.data_dir = scratch.inside("data")}).value().create_queue("jobs").value().send("job").value();
  write_file(scratch.inside("data/FORMAT"),
             "peerq " + std::to_string(storage::newest_directory_format + 1) + '\n');
  CHECK(salvage(scratch.inside("data"), scratch.inside("saved")).value().queues.at(0).messages == 1);
}

TEST_CASE("store format: a snapshot carries it, and an older peer refuses that") {
  const TemporaryDirectory scratch;
  const auto older = open_store_of_version(scratch.inside("older"), 9).value();
  const auto newer = open_old_store(scratch.inside("newer"), 10);
  const Chunks raised = snapshot_of_version(scratch.inside("raised"), 10);
  CHECK(replace_state(*older, data_shard, raised).error() == errc::version_mismatch);
  CHECK(replace_state(*older, data_shard, snapshot_of_version(scratch.inside("plain"), 9)).error() ==
        errc::ok);
  CHECK(format_file_of(scratch.inside("older")) == "peerq 5\n");

  CHECK(replace_state(*newer, data_shard, raised).error() == errc::ok);
  CHECK(format_file_of(scratch.inside("newer")) == "peerq 6\n");
  const Chunks passed_on = rest_of(*newer->queues(data_shard).stream(1 << 20));
  CHECK(storage::ChunkReader::open(passed_on.at(0).bytes(), 5).error() == errc::version_mismatch);
}

TEST_CASE("store format: a backup carries it, and the tools of an older release refuse both") {
  const TemporaryDirectory scratch;
  const std::uint16_t later = engine::entry_version + 1;
  {
    const auto store = open_store_of_version(scratch.inside("data"), later).value();
    commit_entry_of_version(*store, later).value();
    store->copier()->copy(scratch.inside("backup"), {}).value();
  }
  const std::string format = "format " + std::to_string(storage::newest_directory_format + 1);
  for (const Error& error :
       {Node::open({.data_dir = scratch.inside("data")}).error(), inspect(scratch.inside("data")).error(),
        salvage(scratch.inside("data"), scratch.inside("new")).error(),
        inspect(scratch.inside("backup")).error(),
        salvage(scratch.inside("backup"), scratch.inside("new")).error(),
        restore(scratch.inside("backup"), scratch.inside("new")).error()}) {
    CAPTURE(error.text());
    CHECK(error == errc::data_dir_unsupported);
    CHECK(error.detail.contains(format));
    CHECK(error.detail.ends_with("upgrade peerq"));
  }
}

}  // namespace peerq::test
