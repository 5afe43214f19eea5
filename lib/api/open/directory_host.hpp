#pragma once
// Makes the process of a `Client::open` the host of its data directory whenever there is none (S88).
//
// The client always logs in at the directory's socket, whichever process is behind it. Each connection that
// ends or fails wakes a thread here, which tries the lock and, if it gets it, runs a node with a
// `DirectoryServer`. The kernel alone frees the lock, so there are never two hosts.
// The host's own client logs in too, but then passes its requests straight to the node (`remote::OwnNode`).
//
// The host's server closes before its node. Neither that server nor its clients ping or poll while idle.

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>

#include "adapters/storage/disk/lockable_file.hpp"
#include "api/open/direct_calls.hpp"
#include "api/open/host_succession.hpp"
#include "call/request.hpp"
#include "peerq/node.hpp"
#include "remote/client/client_config.hpp"

namespace peerq::detail {

/// The system user to whom the files of `directory` belong, or will belong.
std::uint32_t owner_of(const std::string& directory);
/// Only the owner and root may host, so that all files have one owner. **Errors** permission_denied.
Error check_may_host(const std::string& directory);

/// **Thread** any, except that `start`, `close` and `stop` are called one at a time.
class DirectoryHost final : public remote::SharedDirectory {
 public:
  /// `options` come from `checked_options`.
  explicit DirectoryHost(NodeOptions options);
  DirectoryHost(const DirectoryHost&) = delete;
  DirectoryHost& operator=(const DirectoryHost&) = delete;
  ~DirectoryHost() override { stop(); }

  /// Tries to become the host on the calling thread, then starts the thread for later attempts.
  /// **Errors** as `Node::open`, except data_dir_locked.
  Result<void> start();
  /// From now on, a directory that has disappeared is not created again.
  void note_opened() noexcept { may_create_ = false; }
  /// Closes the node if this process is the host, and makes no further attempt. **Errors** as `Node::close`.
  Result<void> close(std::chrono::nanoseconds time);
  /// Destroys the node if it is still open, and waits for the thread.
  void stop() noexcept;

  /// Call it before the client connects.
  void set_client(std::weak_ptr<remote::Client> client) { direct_calls_.set_client(std::move(client)); }
  /// The observer for the client's `ExceptionGuard`. A client that has failed gives up the host's role,
  /// because its calls can end only when the node has returned them.
  std::shared_ptr<Observer> client_observer() const;

  const NodeOptions& options() const noexcept { return options_; }
  /// Whether this process hands the directory over to ordinary ones.
  bool yields() const noexcept { return yields_; }
  /// Refuses to create a queue that would lose its messages at a change of host.
  Error check(const node::Request& request) const;

  void on_disconnect() noexcept override { wakeup_->raise(); }
  void on_login() override;
  remote::HostedNode hosted_node() const override { return direct_calls_.node(); }
  Error failure(bool is_last_try) const override;
  std::string describe_host() const override;

 private:
  using Clock = std::chrono::steady_clock;
  class FailureObserver;

  /// Tells the thread to look at the directory and the node again. The node's threads share it, and may
  /// outlive the host.
  class Wakeup {
   public:
    void raise() noexcept;
    void await(std::optional<Clock::duration> time_max);

    /// Set before `raise` when a process that does not yield logs in, and cleared by the thread.
    std::atomic<bool> has_ordinary_login{false};

   private:
    std::mutex mutex_;
    std::condition_variable raised_;
    bool is_raised_ = false;
  };

  /// Why the last attempt found no host and did not become one; ok if there is no such reason.
  struct Obstacle {
    Error error = {};
    /// Until then it may be a passing state.
    Clock::time_point final_at = {};
  };

  struct JoinedDirectory {
    explicit JoinedDirectory(const std::string& path)
        : folder(path, O_PATH | O_DIRECTORY), place(folder.descriptor(), path) {}

    storage::LockableFile folder;
    storage::FilePlace place;
  };

  void run();
  Error check_same_directory() const;
  void try_hosting();
  void open_node();
  bool has_other_host() const;
  void maybe_step_down();
  void set_obstacle(Error error, Clock::duration grace = {});

  const NodeOptions options_;
  const bool yields_;
  const std::shared_ptr<Wakeup> wakeup_ = std::make_shared<Wakeup>();
  const std::shared_ptr<FailureObserver> client_observer_;
  DirectCalls direct_calls_;
  std::atomic<bool> may_create_{true};
  std::thread thread_;

  // Only the thread uses these, once it runs.
  HostSuccession succession_;
  std::optional<Node> node_;
  std::shared_ptr<FailureObserver> observer_;
  /// After a failure in this process, the others get the first chance.
  Clock::time_point next_attempt_at_;

  /// Guards the fields below.
  mutable std::mutex mutex_;
  Obstacle obstacle_;
  /// The directory at whose socket the client has logged in last.
  std::optional<JoinedDirectory> joined_;
  bool is_stopping_ = false;
  /// Set by `close`, which then waits for `closed_`.
  std::optional<Clock::time_point> close_by_;
  std::optional<Result<void>> closed_;
  std::condition_variable has_closed_;
};

}  // namespace peerq::detail
