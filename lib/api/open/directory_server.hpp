#pragma once
// The server through which a node shares its data directory with other processes of this machine.

#include <chrono>
#include <functional>
#include <memory>
#include <string>

#include "peerq/node.hpp"
#include "peerq/port/clock.hpp"
#include "peerq/port/transport.hpp"
#include "storage/directory_lock.hpp"

namespace peerq::remote {
class Server;
}  // namespace peerq::remote

namespace peerq::detail {

class NodeState;

/// The address of the socket in `directory`, which must be absolute.
std::string socket_address(const std::string& directory);

/// Admits the node's system user and root, who can read the files anyway, with every right.
/// **Thread** one at a time.
class DirectoryServer {
 public:
  /// `node` must hold the directory's lock. `on_login` may be null, and must not block.
  /// **Errors** not_supported: the socket cannot be created; limit_exceeded.
  static Result<std::shared_ptr<DirectoryServer>> start(const NodeState& node, const std::string& directory,
                                                        std::function<void()> on_login);

  /// Removes the socket and ends the connections. Waits at most `time` for answers that are still unsent.
  void close(std::chrono::nanoseconds time) noexcept;
  /// After `close`: stops the transport's thread, and releases the node.
  void shut() noexcept;

 private:
  std::shared_ptr<port::Clock> clock_;
  std::shared_ptr<port::Transport> transport_;
  std::shared_ptr<remote::Server> server_;
};

/// Opens a node that has a `DirectoryServer`. Makes one attempt at the lock. **Errors** as `Node::open`.
Result<Node> open_serving_node(const NodeOptions& options, storage::Sharing sharing,
                               std::function<void()> on_login);

/// The options with an absolute `data_dir`. **Errors** invalid_argument.
Result<NodeOptions> checked_options(NodeOptions options);

}  // namespace peerq::detail
