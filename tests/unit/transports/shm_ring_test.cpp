// One ring of shared memory, without another process: order, sleep, and an other side that lies.

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <catch2/generators/catch_generators_range.hpp>
#include <limits>
#include <thread>

#include "harness/fuzz/fuzz.hpp"
#include "harness/shm/ring_memory.hpp"
#include "support/random.hpp"
#include "transports/shm/frame_reader.hpp"

namespace peerq::shm {

namespace {

constexpr std::size_t ring_size = 4'096;

std::vector<std::byte> numbered(std::uint64_t first, std::size_t count) {
  std::vector<std::byte> bytes(count);
  for (std::size_t i = 0; i < count; ++i) bytes[i] = static_cast<std::byte>((first + i) * 167 >> 3);
  return bytes;
}

}  // namespace

TEST_CASE("a ring gives the bytes in order, however they are cut", "[transports]") {
  test::RingMemory memory(ring_size);
  RingWriter writer(memory.ring());
  RingReader reader(memory.ring());
  test::Random random(1);
  std::uint64_t written = 0;
  std::uint64_t read = 0;
  while (read < 100 * ring_size) {
    const auto room = writer.free_space(ring_size);
    REQUIRE(room == ring_size - (written - read));
    const auto bytes = numbered(written, random.below(*room + 1));
    writer.write(bytes);
    CHECK_FALSE(writer.publish());
    written += bytes.size();
    const auto available = reader.available();
    REQUIRE(available == written - read);
    std::vector<std::byte> come(random.below(*available + 1));
    CHECK_FALSE(reader.read(come));
    REQUIRE(come == numbered(read, come.size()));
    read += come.size();
  }
}

TEST_CASE("a thread sleeping on a ring is woken once, when it can make progress", "[transports]") {
  test::RingMemory memory(ring_size);
  RingWriter writer(memory.ring());
  RingReader reader(memory.ring());
  const auto bytes = numbered(0, ring_size);

  REQUIRE(reader.sleep());
  writer.write(Bytes(bytes).first(10));
  CHECK(writer.publish());
  CHECK_FALSE(writer.publish());
  CHECK_FALSE(reader.sleep());  // there is something to read

  writer.write(Bytes(bytes).first(ring_size - 10));
  CHECK_FALSE(writer.publish());
  REQUIRE(writer.free_space(1) == 0);
  REQUIRE(writer.wait_for_space());
  std::vector<std::byte> come(ring_size / 2 - 1);
  REQUIRE(reader.available() == ring_size);
  CHECK_FALSE(reader.read(come));
  CHECK(reader.read(std::span(come).first(1)));  // now half is free
  CHECK_FALSE(reader.read(std::span(come).first(1)));
  CHECK_FALSE(writer.wait_for_space());  // there is room
}

TEST_CASE("an impossible index of the other side is found", "[transports]") {
  test::RingMemory memory(ring_size);
  const std::vector<std::byte> bytes(100);
  RingWriter writer(memory.ring());
  writer.write(bytes);
  REQUIRE_FALSE(writer.publish());

  SECTION("by the writer: more read than written") {
    memory.head().read.store(101);
    CHECK_FALSE(writer.free_space(ring_size));
  }
  SECTION("by the writer: less read than before") {
    memory.head().read.store(50);
    REQUIRE(writer.free_space(ring_size) == ring_size - 50);
    memory.head().read.store(49);
    CHECK_FALSE(writer.free_space(ring_size));
  }
  RingReader reader(memory.ring());
  SECTION("by the reader: more written than fits") {
    REQUIRE(reader.available() == 100);
    memory.head().written.store(ring_size);
    CHECK(reader.available() == ring_size);
    memory.head().written.store(ring_size + 1);
    CHECK_FALSE(reader.available());
    memory.head().written.store(std::numeric_limits<std::uint64_t>::max());
    CHECK_FALSE(reader.available());
  }
  SECTION("by the reader: less written than before") {
    REQUIRE(reader.available() == 100);
    memory.head().written.store(99);
    CHECK_FALSE(reader.available());
    CHECK_FALSE(reader.freeze());
  }
}

TEST_CASE("bytes written after the reader freezes the ring are ignored", "[transports]") {
  test::RingMemory memory(ring_size);
  RingReader reader(memory.ring());
  memory.head().written.store(10);
  CHECK(reader.freeze() == false);
  memory.head().written.store(11);
  CHECK(reader.available() == 10);
}

TEST_CASE("two threads that sleep at a ring never miss each other", "[transports]") {
  test::RingMemory memory(ring_size);
  std::atomic<int> reader_event{0};
  std::atomic<int> writer_event{0};
  const auto wake = [](std::atomic<int>& event) {
    event.store(1);
    event.notify_one();
  };
  const auto sleep = [](std::atomic<int>& event) {
    event.wait(0);
    event.store(0);
  };
  constexpr std::uint64_t total = 20'000'000;
  std::jthread writing([&] {
    RingWriter writer(memory.ring());
    test::Random random(2);
    const std::vector<std::byte> bytes(ring_size);
    for (std::uint64_t written = 0; written < total;) {
      const std::size_t room = *writer.free_space(1);
      const std::size_t count = std::min({1 + random.below(room), room, std::size_t(total - written)});
      writer.write(Bytes(bytes).first(count));
      written += count;
      if (count != 0 && writer.publish()) wake(reader_event);
      if (count == 0 && writer.wait_for_space()) sleep(writer_event);
    }
  });
  RingReader reader(memory.ring());
  std::vector<std::byte> bytes(ring_size);
  for (std::uint64_t read = 0; read < total;) {
    const std::size_t count = *reader.available();
    if (count != 0 && reader.read(std::span(bytes).first(count))) wake(writer_event);
    read += count;
    if (count == 0 && reader.sleep()) sleep(reader_event);
  }
}

TEST_CASE("a ring with random bytes and indices harms nobody", "[transports]") {
  const auto seed = GENERATE(Catch::Generators::range(1, 11));
  test::Random random(seed);
  for (int round = 0; round < 1'000; ++round) {
    std::vector<std::byte> script(random.below(300));
    for (std::byte& byte : script) byte = static_cast<std::byte>(random.next());
    test::fuzz_ring(script);
  }
}

}  // namespace peerq::shm
