// What a dialler takes from a listener: memory that nobody can take away again, or none.

#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

#include <catch2/catch_test_macros.hpp>

#include "support/temporary_directory.hpp"
#include "transports/shm/memory.hpp"

namespace peerq::shm {

namespace {

constexpr std::size_t small_ring = 4'096;
constexpr int all_seals = F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_SEAL;

/// Memory as a listener would make it, but for what a test changes.
os::Descriptor file_with(std::size_t size, int seals, const MemoryHeader& head) {
  os::Descriptor file(::memfd_create("test", MFD_CLOEXEC | MFD_ALLOW_SEALING));
  REQUIRE(::ftruncate(file.number(), static_cast<off_t>(size)) == 0);
  REQUIRE(::pwrite(file.number(), &head, 16, 0) == 16);
  REQUIRE(::fcntl(file.number(), F_ADD_SEALS, seals) == 0);
  return file;
}

void check_refused(const os::Descriptor& file, std::size_t ring_bytes) {
  const auto memory = Memory::open(file, ring_bytes);
  REQUIRE_FALSE(memory);
  CHECK(memory.error() == errc::shm_corrupt);
}

}  // namespace

TEST_CASE("both sides see the same rings in sealed memory", "[transports]") {
  auto made = Memory::make(small_ring);
  REQUIRE(made);
  auto& [memory, file] = *made;
  const auto opened = Memory::open(file, small_ring);
  REQUIRE(opened);
  for (const std::size_t index : {0, 1}) {
    const Ring here = memory.ring(index);
    const Ring there = opened->ring(index);
    here.bytes[small_ring - 1] = static_cast<std::byte>(index + 1);
    here.head->written.store(index + 7);
    CHECK(there.bytes[small_ring - 1] == static_cast<std::byte>(index + 1));
    CHECK(there.head->written.load() == index + 7);
  }
  CHECK(::ftruncate(file.number(), 0) != 0);
  CHECK(::ftruncate(file.number(), 1'000'000) != 0);
  CHECK(::fcntl(file.number(), F_ADD_SEALS, F_SEAL_WRITE) != 0);
}

TEST_CASE("memory that could be taken away or is wrong is refused", "[transports]") {
  MemoryHeader head{};
  head.magic = magic;
  head.version = version;
  head.ring_bytes = small_ring;
  const std::size_t size = memory_bytes(small_ring);
  REQUIRE(Memory::open(file_with(size, all_seals, head), small_ring));

  for (const int missing : {F_SEAL_SHRINK, F_SEAL_GROW, F_SEAL_SEAL}) {
    check_refused(file_with(size, all_seals & ~missing, head), small_ring);
  }
  check_refused(file_with(size - 1, all_seals, head), small_ring);
  check_refused(file_with(size, all_seals, head), 2 * small_ring);
  for (const std::size_t ring_bytes : {std::size_t{0}, small_ring - 1, small_ring / 2, ~std::size_t{0}}) {
    check_refused(file_with(size, all_seals, head), ring_bytes);
  }
  SECTION("magic") { head.magic = 1; }
  SECTION("version") { head.version = version + 1; }
  SECTION("size") { head.ring_bytes = 2 * small_ring; }
  check_refused(file_with(size, all_seals, head), small_ring);
}

TEST_CASE("a file of the disk is no shared memory", "[transports]") {
  const test::TemporaryDirectory directory;
  const os::Descriptor file(::open(directory.inside("file").c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600));
  REQUIRE(::ftruncate(file.number(), static_cast<off_t>(memory_bytes(small_ring))) == 0);
  check_refused(file, small_ring);
}

}  // namespace peerq::shm
