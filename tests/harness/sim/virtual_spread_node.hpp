#pragma once
// A single node with spread shards on real directories, which runs in virtual time.

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "adapters/storage/disk/system_file_system.hpp"
#include "adapters/storage/open_store.hpp"
#include "adapters/storage/shards/replica_directories.hpp"
#include "api/node_state.hpp"
#include "peerq/peerq.hpp"
#include "peerq/testkit/simulation.hpp"
#include "support/temporary_directory.hpp"
#include "testkit/dependencies_of.hpp"

namespace peerq::test {

/// Lets a test act before a store is opened, and between the listing of the stores and its result.
struct ListedStores final : port::ReplicaStores {
  Result<std::unique_ptr<port::Store>> open(port::ReplicaName name, port::StoreOptions options) override {
    if (before_open) before_open();
    return inner->open(name, std::move(options));
  }
  Result<void> remove(port::ReplicaName name) override { return inner->remove(name); }
  Result<std::vector<port::ReplicaName>> list() override {
    auto names = inner->list();
    if (after_listing) after_listing();
    return names;
  }

  std::unique_ptr<port::ReplicaStores> inner;
  std::function<void()> before_open;
  std::function<void()> after_listing;
};

/// The real file system, which lets a test act before blocks are allocated.
struct InterceptedFileSystem final : port::FileSystem {
  Result<port::FileSystemInfo> facts(const std::string& path) override { return inner.facts(path); }
  Result<std::uint64_t> free_bytes(int descriptor) override { return inner.free_bytes(descriptor); }
  Result<std::uint64_t> allocated_bytes(int descriptor) override { return inner.allocated_bytes(descriptor); }
  Result<void> preallocate(int descriptor, std::uint64_t size) override {
    if (before_allocation) before_allocation();
    return inner.preallocate(descriptor, size);
  }

  storage::SystemFileSystem inner;
  std::function<void()> before_allocation;
};

class VirtualSpreadNode {
 public:
  explicit VirtualSpreadNode(std::uint64_t max_waiting_bytes = limits::max_waiting_bytes_default)
      : node(assemble(max_waiting_bytes).value()) {}
  /// The stores are in `path`, and share its disk and the limit.
  VirtualSpreadNode(std::string path, std::uint64_t limit)
      : directory(std::move(path)),
        max_disk_bytes(limit),
        share(std::make_shared<storage::DiskShare>()),
        node(assemble(limits::max_waiting_bytes_default).value()) {}

  Queue create_spread(const std::string& name, QueueOptions options) {
    options.placement = QueuePlacement::spread;
    return node.create_queue(name, options).value();
  }

  /// Opens the directory again after `node` was closed.
  void reopen() {
    simulation.boot();
    node = assemble(limits::max_waiting_bytes_default).value();
  }

  TemporaryDirectory scratch;
  const std::string directory = scratch.inside("data");
  const std::uint64_t max_disk_bytes = 0;
  const std::shared_ptr<storage::DiskShare> share;
  /// Valid while `node` is open.
  port::Store* root = nullptr;
  InterceptedFileSystem files;
  testkit::Simulation simulation;
  const std::shared_ptr<ListedStores> stores = std::make_shared<ListedStores>();
  /// The executor of the keeper and the balancer, then those of the replicas in start order.
  std::vector<std::shared_ptr<testkit::SimExecutor>> executors;
  Node node;

  node::Service& service() const { return *detail::Access::state(node)->service(); }

 private:
  Result<Node> assemble(std::uint64_t max_waiting_bytes) {
    const auto open = [this](const port::StoreOptions& options) {
      return storage::open_store(options, files, *simulation.entropy(), *simulation.observer(), share);
    };
    const auto make_executor = [this] {
      return executors.emplace_back(std::make_shared<testkit::SimExecutor>(simulation.scheduler()));
    };
    const port::StoreOptions options{.directory = directory,
                                     .max_disk_bytes = max_disk_bytes,
                                     .memory_budget = limits::memory_budget_min,
                                     .initial_configuration = detail::initial_configuration()};
    stores->inner = storage::make_replica_directories(options.directory, open);
    auto store = open(options).value();
    root = store.get();
    auto parts = testkit::dependencies_of(simulation, std::move(store));
    parts.max_waiting_bytes = max_waiting_bytes;
    parts.replicas = detail::SpreadDependencies{stores, options, make_executor};
    parts.clock_records = simulation.clock_records();
    return detail::assemble(std::move(parts));
  }
};

}  // namespace peerq::test
