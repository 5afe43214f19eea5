#pragma once
// The server through which a node shares its data directory with other processes of this machine.

#include <chrono>
#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>

#include "adapters/storage/directory_lock.hpp"
#include "adapters/storage/disk/files.hpp"
#include "adapters/storage/disk/path_watch.hpp"
#include "peerq/node.hpp"
#include "peerq/port/clock.hpp"
#include "peerq/port/transport.hpp"

namespace peerq::remote {
struct HostedNode;
class Identification;
class Server;
}  // namespace peerq::remote

namespace peerq::detail {

/// Notices without polling that files of a directory were removed or replaced, or that it was moved.
/// A thread that calls `needs_repair` after each such event, and `repair` a moment after each time that it
/// has returned true. Where inotify is not available, it checks twice a second.
class DirectoryWatch {
 public:
  /// **Errors** as for `std::thread`.
  DirectoryWatch(std::string directory, std::function<bool()> needs_repair, std::function<void()> repair);
  DirectoryWatch(const DirectoryWatch&) = delete;
  DirectoryWatch& operator=(const DirectoryWatch&) = delete;
  ~DirectoryWatch() { stop(); }

  /// Returns when the thread has ended.
  void stop() noexcept;

 private:
  void run();
  /// Each returns false if it has failed, or if the thread must stop.
  bool pause(std::chrono::milliseconds time);
  bool subscribe();
  bool await_event() const;

  const std::string directory_;
  const std::function<bool()> needs_repair_;
  const std::function<void()> repair_;

  /// Guards changes of the fields below, except `thread_`.
  std::mutex mutex_;
  std::condition_variable stopped_;
  bool is_stopped_ = false;
  storage::InotifyInstance events_;
  /// Inotify's number for the directory; negative if there is none.
  int subscription_ = -1;
  std::thread thread_;
};

class NodeMonitor;
class NodeState;

std::string socket_path(const std::string& directory);
/// The address of the socket in `directory`, which must be absolute.
std::string socket_address(const std::string& directory);

/// Is told of each login, and whether its process yields the host's role. It must not block.
using LoginCallback = std::function<void(bool yields)>;
/// What the host of a `Client::open` needs to know of its server. Each may be null.
struct HostCallbacks {
  /// Is called before the server listens, on the thread that starts it.
  std::function<void(const remote::HostedNode&)> on_start = nullptr;
  LoginCallback on_login = nullptr;
};
/// The login of a process that yields.
std::shared_ptr<const remote::Identification> make_yielding_identification();

/// Admits the node's system user, the directory's owner and root, who can read the files anyway, with every
/// right. Restores SOCKET and LOCK if they are removed or replaced, and makes the node fail if the whole
/// directory is replaced (S89).
/// **Thread** one at a time.
class DirectoryServer {
 public:
  /// `node` must hold the directory's lock.
  /// **Errors** not_supported: the socket or shared memory cannot be created; limit_exceeded.
  static Result<std::shared_ptr<DirectoryServer>> start(const NodeState& node, const std::string& directory,
                                                        HostCallbacks host);

  /// Disconnects the clients, and admits none until `resume`. No call is answered meanwhile.
  void suspend();
  void resume();
  /// Removes the socket and ends the connections. Waits at most `time` for answers that are still unsent.
  void close(std::chrono::nanoseconds time) noexcept;
  /// After `close`: stops the transport's thread, and releases the node.
  void shut() noexcept;

 private:
  /// These three need `mutex_`, once `watch_` exists.
  Result<void> listen();
  bool has_socket() const;
  void report(const std::string& file, const Result<void>& restored, std::string& last_failure);

  std::shared_ptr<storage::DirectoryLock> lock_if_in_place() const;
  bool needs_repair() const;
  void repair();

  std::string directory_;
  std::weak_ptr<storage::DirectoryLock> lock_;
  /// The node closes this server, which stops `watch_`, before it destroys its monitor.
  const NodeMonitor* monitor_ = nullptr;
  std::shared_ptr<Observer> observer_;
  std::shared_ptr<port::Clock> clock_;
  std::shared_ptr<port::Transport> transport_;
  std::shared_ptr<remote::Server> server_;

  /// Guards the listener and the next four fields against the thread of `watch_`.
  mutable std::mutex mutex_;
  /// The file of the current listener; none if there is no listener.
  std::optional<storage::FileIdentity> socket_;
  bool is_suspended_ = false;
  /// Why each file could not be restored. A repeated failure is logged once.
  std::string lock_failure_;
  std::string socket_failure_;
  std::optional<DirectoryWatch> watch_;
};

/// Opens a node that has a `DirectoryServer`. Makes one attempt at the lock. `options` come from
/// `checked_options`. **Errors** as `Node::open`.
Result<Node> open_serving_node(const NodeOptions& options, storage::Sharing sharing, HostCallbacks host);

/// The options with a `data_dir` that is absolute and has its links resolved.
/// **Errors** invalid_argument.
Result<NodeOptions> checked_options(NodeOptions options);

}  // namespace peerq::detail
