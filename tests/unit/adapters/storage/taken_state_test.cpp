// A shard takes over the state of another peer, on real files: the one that it has stays in use until the log
// names the new one; whatever happens in between, a directory opens with one or the other.
#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>

#include <filesystem>
#include <functional>
#include <string>

#include "harness/storage/made_state.hpp"
#include "harness/storage/store_driver.hpp"
#include "harness/storage/streamed_state.hpp"
#include "harness/storage/whole_file.hpp"
#include "peerq/backup.hpp"
#include "support/temporary_directory.hpp"

using namespace peerq;
using test::Chunks;
using test::StoreDriver;
using test::TemporaryDirectory;
using test::text_of;
namespace fs = std::filesystem;

namespace {

template <class T>
void must(const Result<T>& done) {
  if (!done) FAIL(done.error().text());
}

/// Another peer, with queues in catalog and data shard and messages of many sizes, all in its checkpoints.
class OtherPeer {
 public:
  explicit OtherPeer(std::size_t messages = 600) {
    must(driver_.open());
    for (int i = 0; i < 50; ++i) must(driver_.add_to_catalog("theirs-" + std::to_string(i)));
    for (std::uint64_t queue = 0; queue < 3; ++queue) must(driver_.create_queue(queue));
    for (std::size_t left = messages; left > 0; left -= std::min(left, limits::send_entries_max))
      must(driver_.send(std::min(left, limits::send_entries_max), std::string(700, 't')));
    for (std::uint64_t i = 0; i < 30; ++i) must(driver_.send(1, std::string(i * i * 20, 'l'), 1 + i % 2));
    const auto grants = driver_.receive(60);
    REQUIRE(grants.has_value());
    must(driver_.erase({grants->begin(), grants->begin() + 20}));
    must(driver_.checkpoint());
    must(driver_.checkpoint(catalog_shard));
  }

  Chunks chunks(ShardId shard, std::size_t bytes = 20'000) {
    return test::rest_of(*driver_.machine(shard).stream(bytes));
  }
  /// Its log is ahead of others' again.
  void go_on(ShardId shard) {
    for (int i = 0; i < 20; ++i) {
      must(shard == catalog_shard ? driver_.add_to_catalog("later-" + std::to_string(i))
                                  : driver_.send(1, "later"));
    }
    must(driver_.checkpoint(shard));
  }
  std::string text(ShardId shard) { return text_of(driver_.machine(shard)); }
  std::size_t drain() {
    return driver_.drain().value() + driver_.drain(1).value() + driver_.drain(2).value();
  }

 private:
  TemporaryDirectory scratch_;
  StoreDriver driver_{scratch_.inside("theirs")};
};

/// A directory with a little of its own.
void fill(StoreDriver& driver) {
  must(driver.open());
  must(driver.add_to_catalog("ours"));
  must(driver.create_queue());
  must(driver.send(200, std::string(300, 'o')));
  must(driver.checkpoint());
  must(driver.checkpoint(catalog_shard));
}

/// A directory whose state takes more than one part to remove.
void fill_more(StoreDriver& driver) {
  fill(driver);
  test::MadeState state({.messages = 6'000, .applied = LogIndex(20)});
  must(test::replace_state(driver.store(), data_shard, test::rest_of(state)));
  must(test::strip_all(driver.store()));
}

void must_have_nothing_left(StoreDriver& driver) {
  const auto parts = test::strip_all(driver.store());
  must(parts);
  CHECK(*parts > 0);
  CHECK_FALSE(driver.store().leftover().value().has_value());
}

std::uint64_t damages(const std::string& directory) {
  const auto found = inspect(directory, {.check = true});
  must(found);
  for (const auto& damage : found->damages)
    UNSCOPED_INFO(damage.file << " " << damage.offset << ": " << damage.what);
  return found->damage_count;
}

/// The places at which a crash is played.
enum class Step { begun, some, all, named, taken, stripped_some, stripped };

/// Everything from the first chunk to the last row of the old state; `visit` is called at each step.
void take_over(StoreDriver& driver, const Chunks& chunks, const std::function<void(Step)>& visit) {
  port::Store& store = driver.store();
  auto receiver = store.receive(data_shard).value();
  REQUIRE(receiver != nullptr);
  visit(Step::begun);
  for (std::size_t i = 0; i < chunks.size(); ++i) {
    must(receiver->put(chunks[i].bytes()));
    if (i == chunks.size() / 2) visit(Step::some);
  }
  const auto state = receiver->finish();
  REQUIRE(state.has_value());
  visit(Step::all);
  must(test::name_in_log(store.log(), data_shard, *state));
  visit(Step::named);
  must(store.take_over(data_shard, *state));
  must(test::refresh_all(store));
  receiver.reset();
  visit(Step::taken);
  must(store.strip(store.leftover().value().value()));
  visit(Step::stripped_some);
  must_have_nothing_left(driver);
  visit(Step::stripped);
}

}  // namespace

TEST_CASE("a shard has another peer's state after a take-over, and its own until then") {
  const ShardId shard = GENERATE(catalog_shard, data_shard);
  OtherPeer other;
  TemporaryDirectory scratch;
  StoreDriver driver(scratch.inside("data"));
  fill(driver);
  port::Store& store = driver.store();
  auto receiver = store.receive(shard).value();
  REQUIRE(receiver != nullptr);
  CHECK(store.receive(shard).value() == nullptr);  // one at a time
  const Chunks chunks = other.chunks(shard, 3'000);
  REQUIRE(chunks.size() > 1);
  for (std::size_t i = 0; i < chunks.size(); ++i) {
    must(receiver->put(chunks[i].bytes()));
    if (i % 16 != 0) continue;
    // All shards go on, and make their checkpoints.
    must(driver.send(3, "meanwhile"));
    must(driver.add_to_catalog("ours-" + std::to_string(i)));
    must(driver.checkpoint(i % 32 == 0 ? catalog_shard : data_shard));
  }
  const auto state = receiver->finish();
  REQUIRE(state.has_value());
  CHECK(store.take_over(shard, *state).error() == errc::invalid_argument);  // the log does not know of it
  CHECK(store.catalog().find("ours").has_value());
  CHECK(store.queues(data_shard).queues().size() == 1);

  must(test::name_in_log(store.log(), shard, *state));
  must(store.take_over(shard, *state));
  CHECK(text_of(driver.machine(shard)) == other.text(shard));
  const auto log = store.log().state(shard).value();
  CHECK(log.last == state->index);
  CHECK(log.first == next(state->index));
  CHECK(driver.machine(shard).applied() == state->index);
  CHECK(store.catalog().find("ours").has_value() == (shard != catalog_shard));
  CHECK(store.receive(shard).value() == nullptr);  // the old state is still there
  must_have_nothing_left(driver);

  // It goes on from there, through restarts, and can be replaced again.
  if (shard == catalog_shard) must(driver.add_to_catalog("ours-again"));
  if (shard == data_shard) must(driver.send(5, "ours-again"));
  must(driver.open());
  if (shard == catalog_shard) {
    CHECK(driver.store().catalog().find("ours-again").has_value());
    CHECK(driver.store().catalog().find("theirs-49").has_value());
  }
  must(driver.checkpoint(shard));
  other.go_on(shard);
  must(test::replace_state(driver.store(), shard, other.chunks(shard)));
  must_have_nothing_left(driver);
  must(driver.open());
  CHECK(text_of(driver.machine(shard)) == other.text(shard));
  driver.close();
  CHECK(damages(scratch.inside("data")) == 0);
}

TEST_CASE("messages of a state that was taken over are received and deleted") {
  OtherPeer other;
  TemporaryDirectory scratch;
  StoreDriver driver(scratch.inside("data"));
  fill(driver);
  must(test::replace_state(driver.store(), data_shard, other.chunks(data_shard)));
  must_have_nothing_left(driver);
  std::size_t received = 0;
  for (const auto& [queue, version] : driver.machine().queues()) {
    received += driver.machine().deliverable(queue);
  }
  CHECK(received == other.drain());
}

TEST_CASE("a crash at any step of a take-over leaves the old state or the new one, whole") {
  OtherPeer other(2'000);
  TemporaryDirectory scratch;
  const std::string directory = scratch.inside("data");
  StoreDriver driver(directory);
  fill_more(driver);
  const std::string old_text = text_of(driver.machine());
  const std::string new_text = other.text(data_shard);
  const Chunks chunks = other.chunks(data_shard);
  take_over(driver, chunks, [&](Step step) {
    CAPTURE(static_cast<int>(step));
    const std::string crashed = scratch.inside("crashed");
    fs::copy(directory, crashed, fs::copy_options::recursive);
    CHECK(damages(crashed) == 0);
    StoreDriver after(crashed);
    must(after.open());
    CHECK(text_of(after.machine()) == (step < Step::named ? old_text : new_text));
    if (step != Step::begun && step != Step::stripped) must_have_nothing_left(after);
    // The next one comes, whatever was left.
    must(test::replace_state(after.store(), data_shard, chunks));
    must(after.open());
    CHECK(text_of(after.machine()) == new_text);
    after.close();
    CHECK(damages(crashed) == 0);
    fs::remove_all(crashed);
  });
}

TEST_CASE("a backup during a take-over has the old state or the new one, whole") {
  OtherPeer other(2'000);
  TemporaryDirectory scratch;
  StoreDriver driver(scratch.inside("data"));
  fill_more(driver);
  const std::string old_text = text_of(driver.machine());
  const std::string new_text = other.text(data_shard);
  take_over(driver, other.chunks(data_shard), [&](Step step) {
    CAPTURE(static_cast<int>(step));
    const std::string backup = scratch.inside("backup");
    const std::string restored = scratch.inside("restored");
    must(driver.store().copier()->copy(backup, {}));
    CHECK(damages(backup) == 0);
    must(restore(backup, restored));
    StoreDriver after(restored);
    must(after.open());
    CHECK(text_of(after.machine()) == (step < Step::named ? old_text : new_text));
    must(test::strip_all(after.store()));
    fs::remove_all(backup);
    fs::remove_all(restored);
  });
}

TEST_CASE("a state that is given up, damaged or cut short leaves the old one alone") {
  OtherPeer other;
  TemporaryDirectory scratch;
  StoreDriver driver(scratch.inside("data"));
  fill(driver);
  const std::string old_text = text_of(driver.machine());
  Chunks chunks = other.chunks(data_shard);
  REQUIRE(chunks.size() > 8);
  const auto refusal = [&](const Chunks& given) {
    auto receiver = driver.store().receive(data_shard).value();
    REQUIRE(receiver != nullptr);
    Error error;
    for (const auto& chunk : given) {
      if (auto put = receiver->put(chunk.bytes()); !put) error = put.error();
    }
    CHECK_FALSE(receiver->finish().has_value());
    return error;
  };
  const auto change = GENERATE(0, 1, 2, 3);
  if (change == 0) {
    std::string bytes(as_text(chunks[7].bytes()));
    bytes[bytes.size() / 2] ^= 1;
    chunks[7] = SharedBytes::copy(as_bytes(bytes));
    CHECK(refusal(chunks) == errc::corrupt);
  } else if (change == 1) {
    std::swap(chunks[6], chunks[7]);
    CHECK(refusal(chunks) == errc::corrupt);
  } else if (change == 2) {
    chunks[7] = OtherPeer(700).chunks(data_shard)[7];
    CHECK(refusal(chunks) == errc::corrupt);
  } else {
    chunks.pop_back();
    CHECK(refusal(chunks).code == errc::ok);  // only its end is missing
  }
  CHECK(text_of(driver.machine()) == old_text);
  must(test::strip_all(driver.store()));
  must(driver.send(5, "still here"));
  CHECK(driver.drain().value() == 205);
  must(test::replace_state(driver.store(), data_shard, other.chunks(data_shard)));
  CHECK(text_of(driver.machine()) == other.text(data_shard));
}

TEST_CASE("a trim of the log does not bring the old tables back") {
  OtherPeer other;
  TemporaryDirectory scratch;
  StoreDriver driver(scratch.inside("data"));
  fill(driver);
  must(test::replace_state(driver.store(), data_shard, other.chunks(data_shard)));
  must(driver.send(1, "new"));
  must(driver.checkpoint());  // says nothing of generations
  CHECK(driver.store().log().state(data_shard)->snapshot.generation == 1);
  const std::string text = text_of(driver.machine());
  must(driver.open());
  CHECK(text_of(driver.machine()) == text);
}

TEST_CASE("receiving a snapshot leaves the format of the directory unchanged") {
  OtherPeer other;
  TemporaryDirectory scratch;
  StoreDriver driver(scratch.inside("data"));
  fill(driver);
  auto receiver = driver.store().receive(data_shard).value();
  CHECK(test::read_file(scratch.inside("data/FORMAT")) == "peerq 7\n");
  for (const auto& chunk : other.chunks(data_shard)) must(receiver->put(chunk.bytes()));
  CHECK(test::read_file(scratch.inside("data/FORMAT")) == "peerq 7\n");
  receiver.reset();
  driver.close();
  fs::remove(scratch.inside("data/FORMAT"));  // a crash while it was written
  must(driver.open());
  CHECK(test::read_file(scratch.inside("data/FORMAT")) == "peerq 7\n");
}
