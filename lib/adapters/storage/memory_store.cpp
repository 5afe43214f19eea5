#include "adapters/storage/memory_store.hpp"

#include <array>
#include <vector>

#include "adapters/storage/machines/machines.hpp"
#include "peerq/base/assert.hpp"

namespace peerq::storage {
namespace {

/// A single node reads its log only when it opens, and this store is opened once.
class DiscardingLog final : public port::Log {
 public:
  Result<port::ShardLogState> state(ShardId) override { return port::ShardLogState(); }
  Result<void> commit(const std::vector<port::LogWrite>&) override { return {}; }
  Result<void> read(ShardId, LogIndex, LogIndex, Visitor) override {
    return Error(errc::not_supported, "a node without a data directory keeps no log");
  }
  port::LogUsage usage() const override { return {}; }
};

class InMemoryStore final : public port::Store {
 public:
  explicit InMemoryStore(const port::Identity& identity)
      : identity_(identity), catalog_(make_memory_catalog_machine(identity.first_queue)) {
    for (auto& machine : queues_) machine = make_memory_queue_machine();
  }

  const port::Identity& identity() const noexcept override { return identity_; }
  port::Log& log() noexcept override { return log_; }
  port::CatalogMachine& catalog() noexcept override { return *catalog_; }
  port::QueueMachine& queues(ShardId shard) noexcept override {
    PEERQ_ASSERT(shard >= data_shard && shard <= memory_shard);
    return *queues_[shard.value - data_shard.value];
  }
  port::StoreUsage usage() override { return {}; }

 private:
  const port::Identity identity_;
  DiscardingLog log_;
  const std::unique_ptr<port::CatalogMachine> catalog_;
  /// The data and interval shards have no queues here, but sessions are opened on all three.
  std::array<std::unique_ptr<port::QueueMachine>, memory_shard.value - data_shard.value + 1> queues_;
};

}  // namespace

std::unique_ptr<port::Store> make_memory_store(const port::Identity& identity) {
  return std::make_unique<InMemoryStore>(identity);
}

}  // namespace peerq::storage
