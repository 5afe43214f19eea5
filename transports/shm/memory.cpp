#include "memory.hpp"

#include <fcntl.h>
#include <linux/magic.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <cerrno>
#include <memory>

#include "os/descriptors.hpp"
#include "system_error.hpp"

namespace peerq::shm {

namespace {

/// These seals prevent truncation, which would kill the other process with SIGBUS.
constexpr int seals = F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_SEAL;
/// MFD_NOEXEC_SEAL, for headers older than Linux 6.3.
constexpr unsigned not_executable = 8;

os::Descriptor make_file() {
  os::reserve_standard_descriptors();
  os::Descriptor file(::memfd_create("peerq", MFD_CLOEXEC | MFD_ALLOW_SEALING | not_executable));
  if (file || errno != EINVAL) return file;
  return os::Descriptor(::memfd_create("peerq", MFD_CLOEXEC | MFD_ALLOW_SEALING));
}

/// Returns why the file is unsafe to map, or null if it is safe.
const char* validate_file(const os::Descriptor& file, std::size_t ring_bytes) {
  if (!is_valid_ring_size(ring_bytes)) return "the server announced an invalid ring size";
  const int actual_seals = ::fcntl(file.number(), F_GET_SEALS);
  if (actual_seals < 0 || (actual_seals & seals) != seals) return "the server's shared memory is not sealed";
  // A file of huge pages can be sealed too, but accessing it can still fail with SIGBUS.
  struct statfs system{};
  if (::fstatfs(file.number(), &system) != 0 || system.f_type != TMPFS_MAGIC)
    return "the server sent a descriptor that is not shared memory";
  struct stat status{};
  if (::fstat(file.number(), &status) != 0 ||
      static_cast<std::size_t>(status.st_size) != memory_bytes(ring_bytes)) {
    return "the server's shared memory does not have the announced size";
  }
  return nullptr;
}

}  // namespace

Result<void> check_shared_memory() {
  if (make_file()) return {};
  return system_error(errc::not_supported, "cannot create shared memory with memfd_create");
}

/// Pages larger than 4 KiB can be shared with the header or the other ring, and those stay.
void release_pages(const Ring& ring) noexcept {
  const auto page_size = static_cast<std::size_t>(::sysconf(_SC_PAGESIZE));
  void* first = ring.bytes;
  std::size_t size = ring.size;
  if (std::align(page_size, page_size, first, size) == nullptr) return;
  ::madvise(first, size - size % page_size, MADV_REMOVE);  // after a failure, the pages only stay in use
}

Memory::~Memory() {
  if (start_ != nullptr) ::munmap(start_, memory_bytes(ring_bytes_));
}

Result<Memory> Memory::map(const os::Descriptor& descriptor, std::size_t ring_bytes) {
  void* const start =
      ::mmap(nullptr, memory_bytes(ring_bytes), PROT_READ | PROT_WRITE, MAP_SHARED, descriptor.number(), 0);
  if (start == MAP_FAILED) return system_error(errc::limit_exceeded, "cannot map shared memory");
  return Memory(start, ring_bytes);
}

Result<std::pair<Memory, os::Descriptor>> Memory::make(std::size_t ring_bytes) {
  os::Descriptor file = make_file();
  if (!file || ::ftruncate(file.number(), static_cast<off_t>(memory_bytes(ring_bytes))) != 0 ||
      ::fcntl(file.number(), F_ADD_SEALS, seals) != 0) {
    return system_error(errc::limit_exceeded, "cannot create shared memory");
  }
  auto memory = map(file, ring_bytes);
  if (!memory) return memory.error();
  MemoryHeader& head = memory->head();
  head.magic = magic;
  head.version = version;
  head.ring_bytes = ring_bytes;
  return std::pair(std::move(*memory), std::move(file));
}

Result<Memory> Memory::open(const os::Descriptor& descriptor, std::size_t ring_bytes) {
  if (const char* const problem = validate_file(descriptor, ring_bytes))
    return Error(errc::shm_corrupt, problem);
  auto memory = map(descriptor, ring_bytes);
  if (!memory) return memory;
  const MemoryHeader& head = memory->head();
  if (head.magic != magic || head.version != version || head.ring_bytes != ring_bytes) {
    return Error(errc::shm_corrupt, "the server's shared memory has an invalid header");
  }
  return memory;
}

Ring Memory::ring(std::size_t index) const noexcept {
  return {&head().rings[index], static_cast<std::byte*>(start_) + rings_offset + index * ring_bytes_,
          ring_bytes_};
}

}  // namespace peerq::shm
