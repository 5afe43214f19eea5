// A shard's state in chunks: what comes out of one store and into another is the same, whatever the size of
// the chunks; what is damaged, cut off or out of order is refused.
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <string>
#include <vector>

#include "adapters/storage/machines/machines.hpp"
#include "adapters/storage/snapshot/snapshot_chunk.hpp"
#include "harness/storage/memory_state.hpp"
#include "harness/storage/store_driver.hpp"
#include "harness/storage/streamed_state.hpp"
#include "support/temporary_directory.hpp"

using namespace peerq;
using test::Chunks;
using test::KeptStream;
using test::rest_of;
using test::text_of;

namespace {

/// A directory with messages of all sizes, some leased, some gone, in its last checkpoint.
class Source {
 public:
  Source() {
    REQUIRE(driver_.open().has_value());
    for (std::uint64_t queue = 0; queue < 3; ++queue) REQUIRE(driver_.create_queue(queue).has_value());
    for (std::uint64_t i = 0; i < 60; ++i)
      REQUIRE(driver_.send(7, std::string(i * i * 7, 'b'), i % 3).has_value());
    const auto grants = driver_.receive(40, 1);
    REQUIRE(grants.has_value());
    REQUIRE(driver_.erase({grants->begin(), grants->begin() + 20}, 1).has_value());
    REQUIRE(driver_.checkpoint().has_value());
  }

  Chunks chunks(std::size_t bytes) { return rest_of(*driver_.machine().stream(bytes)); }
  test::StoreDriver& driver() { return driver_; }

 private:
  test::TemporaryDirectory scratch_;
  test::StoreDriver driver_{scratch_.inside("data")};
};

/// Where it goes.
struct Target {
  test::MemoryState state;
  storage::DeltaBudget budget;

  Target() : budget({}, {}) {}
  Result<std::unique_ptr<port::QueueMachine>> receive(Chunks chunks, std::size_t write_bytes = 1 << 20) {
    KeptStream stream(std::move(chunks));
    auto received = test::receive_state(stream, data_shard, state.store(), write_bytes);
    if (!received) return std::move(received).error();
    state.store().swap_sets(data_shard);
    return storage::make_queue_machine(data_shard, state.store(), budget);
  }
};

Error refusal(Chunks chunks) {
  auto received = Target().receive(std::move(chunks));
  REQUIRE_FALSE(received.has_value());
  return received.error();
}

}  // namespace

TEST_CASE("a state that was streamed into another store is the same, in chunks of any size") {
  const std::size_t size = GENERATE(1, 200, 5000, 1 << 20);
  CAPTURE(size);
  Source source;
  const Chunks chunks = source.chunks(size);
  CHECK((size > 100'000 ? chunks.size() <= 8 : chunks.size() > 100));
  Target target;
  auto machine = target.receive(chunks);
  REQUIRE(machine.has_value());
  CHECK((*machine)->applied() == source.driver().machine().applied());
  CHECK((*machine)->stamps() == source.driver().machine().stamps());
  CHECK(text_of(rest_of(*(*machine)->stream(size))) == text_of(chunks));
}

TEST_CASE("a streamed state is that of the last checkpoint, whatever is applied meanwhile") {
  Source source;
  const std::string before = text_of(source.chunks(5000));
  auto stream = source.driver().machine().stream(5000);
  Chunks chunks{stream->next().value()};
  REQUIRE(source.driver().send(500, "later").has_value());
  REQUIRE(source.driver().checkpoint().has_value());
  for (auto& chunk : rest_of(*stream)) chunks.push_back(chunk);
  CHECK(text_of(chunks) == before);
  CHECK(text_of(source.chunks(5000)) != before);
}

TEST_CASE("a state is written out while it comes") {
  Source source;
  Target target;
  const Chunks chunks = source.chunks(16 << 10);
  REQUIRE(text_of(chunks).size() > (2 << 20));
  auto machine = target.receive(chunks, 64 << 10);
  REQUIRE(machine.has_value());
  CHECK(text_of(rest_of(*(*machine)->stream(16 << 10))) == text_of(chunks));
}

TEST_CASE("a changed byte anywhere in a chunk of a state is refused") {
  Source source;
  const Chunks chunks = source.chunks(700);
  for (const std::size_t number : {std::size_t{0}, chunks.size() / 2, chunks.size() - 1}) {
    for (std::size_t at = 0; at < chunks[number].size(); at += (at < 64 ? 1 : 97)) {
      CAPTURE(number, at);
      std::string bytes(as_text(chunks[number].bytes()));
      bytes[at] = static_cast<char>(bytes[at] ^ 0x10);
      Chunks changed = chunks;
      changed[number] = SharedBytes::copy(as_bytes(bytes));
      const Error error = refusal(changed);
      CHECK((error == errc::corrupt || (at < 2 && error == errc::version_mismatch)));
    }
  }
}

TEST_CASE("chunks of a state that are missing, repeated, swapped or of another state are refused") {
  Source source;
  const Chunks chunks = source.chunks(5000);
  REQUIRE(chunks.size() > 4);
  Chunks cut(chunks.begin(), chunks.end() - 1);
  CHECK(refusal(cut).detail.contains("ends early"));
  CHECK(refusal({}) == errc::corrupt);

  Chunks missing = chunks;
  missing.erase(missing.begin() + 1);
  CHECK(refusal(missing) == errc::corrupt);
  Chunks repeated = chunks;
  repeated.insert(repeated.begin() + 1, chunks[1]);
  CHECK(refusal(repeated) == errc::corrupt);
  Chunks more = chunks;
  more.push_back(chunks.back());
  CHECK(refusal(more) == errc::corrupt);

  REQUIRE(source.driver().send(1, "one more").has_value());
  REQUIRE(source.driver().checkpoint().has_value());
  Chunks mixed = chunks;
  mixed[2] = source.chunks(5000)[2];
  CHECK(refusal(mixed) == errc::corrupt);

  KeptStream stream(chunks);
  Target other_shard;
  CHECK(test::receive_state(stream, catalog_shard, other_shard.state.store()).error() == errc::corrupt);
}

TEST_CASE("chunks of a state with rows that no table can have are refused, checksum or not") {
  storage::ChunkHeader header;
  header.shard = data_shard;
  const auto one = [&](engine::TableId table, std::string_view key, std::string_view row) {
    storage::ChunkWriter chunk(1);
    chunk.add(table, key, row);
    header.last = true;
    return Chunks{chunk.finish(header)};
  };
  CHECK(refusal(one(static_cast<engine::TableId>(200), "key", "row")) == errc::version_mismatch);
  CHECK(refusal(one(engine::TableId::messages, "key", "row")) == errc::version_mismatch);
  CHECK(refusal(one(engine::TableId::payloads, std::string(16, 'k'), "payload")) == errc::corrupt);
  CHECK(refusal(one(engine::TableId::shard, "", "short")) == errc::version_mismatch);

  std::string key;
  engine::encode_key<engine::ReadyRow>({QueueId(1), Sequence{1}}, key);
  storage::ChunkWriter twice(1);
  twice.add(engine::TableId::ready, key, "");
  twice.add(engine::TableId::ready, key, "");
  CHECK(refusal({twice.finish(header)}).detail.contains("out of order"));
}

TEST_CASE("a chunk of a state in a newer format is refused with what to do") {
  storage::ChunkHeader header;
  header.format = storage::ChunkHeader::format_for(storage::newest_directory_format + 1);
  const auto opened = storage::ChunkReader::open(storage::ChunkWriter(1).finish(header).bytes());
  REQUIRE_FALSE(opened.has_value());
  CHECK(opened.error() == errc::version_mismatch);
  CHECK(opened.error().detail.contains("upgrade"));
}
