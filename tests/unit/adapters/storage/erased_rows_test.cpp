// Messages that are deleted in a scattered order are marked as erased, and removed later.
#include <unistd.h>

#include <catch2/catch_test_macros.hpp>
#include <functional>
#include <string>

#include "adapters/storage/inspect/inspected_store.hpp"
#include "adapters/storage/integrity/row_checksum.hpp"
#include "adapters/storage/state/erased_rows.hpp"
#include "adapters/storage/state/payload_parts.hpp"
#include "adapters/storage/state/write_checkpoint.hpp"
#include "harness/storage/state_file.hpp"
#include "harness/storage/store_driver.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::test::erased_rows {
namespace {

using engine::TableId;

/// Decides by its number whether a message is affected.
using Choice = std::function<bool(std::uint64_t)>;

constexpr std::uint64_t message_count = 2'048;

MessageId numbered_id(std::uint64_t number) { return {QueueId(1), Sequence{number}}; }

std::string stored_key(std::uint64_t number) {
  std::string key;
  storage::payload_key(numbered_id(number), key);
  return key;
}

/// Inserts the chosen messages with this payload, or erases them if it is empty.
class ChosenMessages final : public storage::RowSource {
 public:
  ChosenMessages(Choice is_chosen, std::string payload)
      : is_chosen_(std::move(is_chosen)), payload_(std::move(payload)) {}

  Result<void> write_to(storage::RowSink& sink) const override {
    for (const TableId table : {TableId::messages, TableId::payloads}) {
      for (std::uint64_t number = 0; number < message_count; ++number) {
        if (auto done = is_chosen_(number) ? write(table, number, sink) : Result<void>(); !done) return done;
      }
    }
    return {};
  }
  std::uint64_t write_size() const override { return 1 << 20; }

 private:
  Result<void> write(TableId table, std::uint64_t number, storage::RowSink& sink) const {
    if (table == TableId::payloads) {
      if (payload_.empty()) return sink.erase_payload(numbered_id(number));
      return sink.put_payload(numbered_id(number), as_bytes(payload_), false);
    }
    const std::string key = stored_key(number);
    if (payload_.empty()) return sink.erase(table, as_bytes(key));
    std::string value;
    engine::encode_row(engine::MessageRow{}, value);
    storage::append_row_checksum(data_shard, table, as_bytes(key), value);
    return sink.put(table, as_bytes(key), as_bytes(value), false);
  }

  Choice is_chosen_;
  std::string payload_;
};

void change(StateFile& file, const Choice& is_chosen, const std::string& payload, bool defers = true) {
  REQUIRE(storage::write_checkpoint(file.store(), data_shard, ChosenMessages(is_chosen, payload), defers));
}

/// The rows that take space, marked or not.
std::uint64_t stored_rows(StateFile& file, TableId table) {
  const auto snapshot = file.store().pin().value();
  std::uint64_t count = 0;
  auto key = snapshot->next(data_shard, table, as_bytes(storage::single_row_key), false);
  for (; key; key = snapshot->next(data_shard, table, *key, true)) ++count;
  return count;
}

/// Whether lookups and a scan show exactly the chosen messages.
bool has_only(StateFile& file, const Choice& is_live) {
  const auto snapshot = file.store().pin().value();
  std::string following;
  for (std::uint64_t number = message_count; number-- > 0;) {
    const std::string key = stored_key(number);
    if (is_live(number)) following = key;
    const auto row = storage::read_live_row(*snapshot, data_shard, TableId::messages, as_bytes(key));
    const auto next = storage::next_live_key(*snapshot, data_shard, TableId::messages, as_bytes(key), false);
    if (row.has_value() != is_live(number) || as_text(next.value_or(Bytes())) != following) return false;
  }
  return true;
}

bool every(std::uint64_t /*number*/) { return true; }

TEST_CASE("erased rows are invisible at once, are removed in batches, and leave nothing behind") {
  const TemporaryDirectory scratch;
  StateFile file(scratch.path());
  REQUIRE(file.open());
  change(file, every, "body");
  for (std::uint64_t round = 0; round < 16; ++round) {
    CAPTURE(round);
    change(file, [&](std::uint64_t number) { return number % 16 == round; }, "", round % 5 != 4);
    REQUIRE(file.open());
    CHECK(has_only(file, [&](std::uint64_t number) { return number % 16 > round; }));
    if (round < 4) CHECK(stored_rows(file, TableId::payloads) == message_count);
    if (round == 12) CHECK(stored_rows(file, TableId::payloads) < message_count * 2 / 3);
  }
  for (const TableId table : {TableId::messages, TableId::payloads, storage::erased_table}) {
    CHECK(stored_rows(file, table) == 0);
  }
}

TEST_CASE("a key whose row is marked as erased can be inserted again") {
  const TemporaryDirectory scratch;
  StateFile file(scratch.path());
  REQUIRE(file.open());
  const auto some = [](std::uint64_t number) { return number % 100 == 0; };
  change(file, every, "old");
  change(file, some, "");
  change(file, some, "new");
  CHECK(has_only(file, every));
  CHECK(as_text(file.store().pin().value()->payload(data_shard, numbered_id(300)).value().bytes()) == "new");
  CHECK(stored_rows(file, storage::erased_table) == 0);
}

TEST_CASE("a large payload frees its pages at once, although its message is only marked as erased") {
  const TemporaryDirectory scratch;
  StateFile file(scratch.path());
  REQUIRE(file.open());
  const auto is_large = [](std::uint64_t number) { return number % 100 == 0; };
  change(file, is_large, std::string(10'000, 'l'));
  change(file, std::not_fn(is_large), "small");
  change(file, is_large, "");
  CHECK(stored_rows(file, TableId::messages) == message_count);
  CHECK(stored_rows(file, TableId::payloads) == message_count - 21);
  change(file, std::not_fn(is_large), "");
  CHECK(stored_rows(file, TableId::messages) == 0);
  CHECK(stored_rows(file, TableId::payloads) == 0);
}

TEST_CASE("scattered large payloads beyond a checkpoint's limit are marked, and removed in steps") {
  const TemporaryDirectory scratch;
  StateFile file(scratch.path());
  REQUIRE(file.open());
  const auto is_large = [](std::uint64_t number) { return number % 32 == 0; };
  const auto is_first = [](std::uint64_t number) { return number == 1; };
  const std::uint64_t parts = (1 << 20) / storage::part_size(::sysconf(_SC_PAGESIZE)) + 1;
  change(file, is_large, std::string(1 << 20, 'l'));
  change(file, is_first, "small");
  change(file, is_large, "");
  CHECK(has_only(file, is_first));
  storage::PayloadRemover& remover = file.store().remover(data_shard);
  for (const std::uint64_t left : {32, 16}) {
    CHECK(stored_rows(file, TableId::payloads) == left * parts + 1);
    REQUIRE(remover.is_due());
    REQUIRE(remover.step(file.store(), data_shard));
  }
  CHECK_FALSE(remover.is_due());
  CHECK(stored_rows(file, TableId::payloads) == 1);
}

TEST_CASE("a marked payload that is already gone is no corruption") {
  class Mark final : public storage::RowSource {
    Result<void> write_to(storage::RowSink& sink) const override {
      const std::string key = storage::ErasedSpan::key_of(TableId::payloads, as_bytes(stored_key(7)));
      storage::ErasedSpan span;
      span.toggle(7);
      std::string value;
      engine::encode_row(span, value);
      storage::append_row_checksum(data_shard, storage::erased_table, as_bytes(key), value);
      return sink.put(storage::erased_table, as_bytes(key), as_bytes(value), false);
    }
    std::uint64_t write_size() const override { return 0; }
  };
  const TemporaryDirectory scratch;
  StateFile file(scratch.path());
  REQUIRE(file.open());
  REQUIRE(file.store().write(data_shard, Mark()));
  storage::PayloadRemover& remover = file.store().remover(data_shard);
  remover.begin_pass();
  REQUIRE(remover.step(file.store(), data_shard));
  CHECK(remover.damage == errc::ok);
  CHECK(stored_rows(file, storage::erased_table) == 0);
}

TEST_CASE("an inspection accepts erased rows, and finds a message whose payload is marked as erased") {
  const TemporaryDirectory scratch;
  const std::string directory = scratch.inside("data");
  REQUIRE(StoreDriver(directory).open());
  const auto damages = [&] { return storage::inspect_store(directory, {.check = true}).value().damages; };
  {
    StateFile file(directory + "/state");
    REQUIRE(file.open());
    const auto is_large = [](std::uint64_t number) { return number == 600; };
    change(file, is_large, std::string(10'000, 'l'));
    change(file, std::not_fn(is_large), "small");
    change(file, [](std::uint64_t number) { return number == 7 || number == 600; }, "");
  }
  CHECK(damages().count() == 0);
  {
    class Unmark final : public storage::RowSource {
      Result<void> write_to(storage::RowSink& sink) const override {
        const std::string key = storage::ErasedSpan::key_of(TableId::messages, as_bytes(stored_key(7)));
        return sink.erase(storage::erased_table, as_bytes(key));
      }
      std::uint64_t write_size() const override { return 0; }
    };
    StateFile file(directory + "/state");
    REQUIRE(file.open());
    REQUIRE(file.store().write(data_shard, Unmark()));
  }
  CHECK(damages().count() == 1);
}

TEST_CASE("the marks of erased rows are byte for byte what format 5 says") {
  CHECK(storage::ErasedSpan::key_of(TableId::payloads, as_bytes(stored_key(0x0302))) ==
        std::string("\6\0\0\0\0\0\0\0\1\0\0\0\0\0\0\3", 16));
  storage::ErasedSpan span{.countdown = 0x0102};
  span.toggle(1);
  span.toggle(255);
  std::string value;
  engine::encode_row(span, value);
  CHECK(value == '\2' + std::string(30, '\0') + "\x80\2\1");
}

}  // namespace
}  // namespace peerq::test::erased_rows
