#pragma once
// A node on a real directory that runs in a simulation's virtual time, so that a test can let minutes pass.

#include <memory>
#include <utility>

#include "adapters/storage/disk/system_file_system.hpp"
#include "adapters/storage/open_store.hpp"
#include "peerq/testkit/simulation.hpp"
#include "testkit/dependencies_of.hpp"

namespace peerq::test {

/// The simulation has only this node.
inline Result<Node> open_in_virtual_time(testkit::Simulation& simulation, port::StoreOptions options,
                                         std::shared_ptr<storage::DiskShare> share = nullptr) {
  const auto files = std::make_shared<storage::SystemFileSystem>();
  options.initial_configuration = detail::initial_configuration();
  auto store =
      storage::open_store(options, *files, *simulation.entropy(), *simulation.observer(), std::move(share));
  if (!store) return std::move(store).error();
  auto parts = testkit::dependencies_of(simulation, std::move(*store));
  parts.keep_alive = files;
  return detail::assemble(std::move(parts));
}

}  // namespace peerq::test
