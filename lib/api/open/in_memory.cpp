// The composition root of a node without a data directory (S114).

#include "call/in_memory.hpp"

#include <new>
#include <string>
#include <utility>

#include "adapters/storage/memory_store.hpp"
#include "api/open/make_executor.hpp"
#include "api/open/node_dependencies.hpp"
#include "os/cancellation.hpp"
#include "os/memory.hpp"
#include "peerq/node.hpp"

namespace peerq {

namespace {

Error check_in_memory_options(NodeOptions options) {
  const auto refuse = [](const std::string& field) {
    return Error(
        errc::invalid_argument,
        '`' + field + "` is set, but open_in_memory uses no data directory; leave it out, or use Node::open");
  };
  if (!options.data_dir.empty()) return refuse("data_dir");
  if (options.max_disk_bytes != 0) return refuse("max_disk_bytes");
  if (options.cluster) return refuse("cluster");
  if (options.shared) return refuse("shared");
  options.data_dir = "unused";  // the other options have the same limits as with a directory
  return Node::validate(options).error();
}

}  // namespace

Result<Node> Node::open_in_memory(const NodeOptions& options) try {
  const os::CancellationDisabled no_cancellation;
  if (Error error = check_in_memory_options(options); error != errc::ok) return error;
  detail::NodeDependencies parts = detail::system_dependencies(options);
  port::Identity identity = port::new_identity(*parts.entropy);
  node::mark_in_memory(identity.cluster);
  parts.store = storage::make_memory_store(identity);
  parts.keep_alive = options.executor;
  parts.measure_host = [](Metrics& out) { out.memory.resident_bytes = os::anonymous_bytes(); };
  auto executor = detail::make_executor(options.executor, parts.observer, parts.guard);
  if (!executor) return std::move(executor).error();
  parts.executor = std::move(*executor);
  return detail::assemble(std::move(parts));
} catch (const std::bad_alloc&) {
  return Error(errc::limit_exceeded, "out of memory");  // short enough to need no allocation
}

}  // namespace peerq
