#include "adapters/storage/machines/machine.hpp"
#include "adapters/storage/machines/machines.hpp"
#include "adapters/storage/machines/memory_shard.hpp"

namespace peerq::storage {

std::unique_ptr<port::QueueMachine> make_memory_queue_machine() {
  return std::make_unique<QueueMachineOver<MemoryShard>>(MemoryShard());
}

}  // namespace peerq::storage
