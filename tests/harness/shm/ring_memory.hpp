#pragma once
// A ring of its own in this process's memory, for tests that play the other side.

#include <memory>
#include <vector>

#include "transports/shm/ring.hpp"

namespace peerq::test {

class RingMemory {
 public:
  explicit RingMemory(std::size_t size) : head_(std::make_unique<shm::RingHeader>()), bytes_(size) {}

  shm::Ring ring() noexcept { return {head_.get(), bytes_.data(), bytes_.size()}; }
  shm::RingHeader& head() noexcept { return *head_; }
  std::vector<std::byte>& bytes() noexcept { return bytes_; }

 private:
  std::unique_ptr<shm::RingHeader> head_;
  std::vector<std::byte> bytes_;
};

}  // namespace peerq::test
