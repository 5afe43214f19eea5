#pragma once
// A listening socket, and the server's side of the handshake. The listener creates the shared memory, so that
// a server takes no descriptor from a client, and decides how much memory each client costs.

#include <memory>
#include <mutex>
#include <string>

#include "link.hpp"
#include "os/listeners.hpp"
#include "socket_file.hpp"
#include "users.hpp"

namespace peerq::shm {

/// Accepts sockets, and creates a link for each that sends a valid `Hello`. It pauses, and logs why, at the
/// connection limit and when the system runs out of file descriptors or memory.
class Listener final : public Source, public std::enable_shared_from_this<Listener> {
 public:
  struct Options {
    port::ListenOptions listen;
    std::size_t ring_bytes;
    Users users;
    /// For log lines.
    std::string address;
  };

  Listener(std::shared_ptr<Loop> loop, Options options, SocketFile file, port::Acceptor acceptor)
      : loop_(std::move(loop)),
        options_(std::move(options)),
        log_(options_.listen.observer, options_.address),
        file_(std::move(file)),
        acceptor_(std::move(acceptor)) {}

  /// Stops listening, and waits for a running acceptor to return. **Thread** any, but not from the acceptor.
  void end();

  // Only the loop's thread may call the methods below.

  /// Starts or resumes accepting.
  void resume();
  /// Creates the link for a socket that has sent its `Hello`.
  void admit(os::Descriptor socket, const PeerCredentials& peer);
  /// Each handshake and each link calls these once.
  void acquire_slot() noexcept { ++connections_count_; }
  void release_slot();

  void on_event(int, std::uint32_t) override { accept_one(); }
  void on_timer() override;
  void on_stop() override;
  bool is_listener() const noexcept override { return true; }

 private:
  bool is_full() const noexcept { return connections_count_ >= options_.listen.connections_max; }
  void accept_one();
  void watch();
  void pause();
  /// Pauses for a moment, because the system does not signal the end of a shortage.
  void back_off(const std::string& cause);
  /// Returns null if the listener has stopped, or if the acceptor refuses. The client is notified of a
  /// refusal.
  std::shared_ptr<port::ConnectionHandler> call_acceptor(const std::shared_ptr<Link>& link,
                                                         const os::Descriptor& socket);

  const std::shared_ptr<Loop> loop_;
  const Options options_;

  // Used only on the loop's thread.
  /// The number of slots in use: one for each pending handshake, and one for each link that has not ended.
  std::size_t connections_count_ = 0;
  /// The socket is registered with the loop. It stays so during a pause, so that resuming cannot fail.
  bool is_watched_ = false;
  /// A timer is set, which resumes accepting.
  bool is_backing_off_ = false;
  os::AcceptLog log_;
  bool is_ended_ = false;

  SocketFile file_;
  /// Guards `acceptor_`, and is held while it runs.
  std::mutex mutex_;
  port::Acceptor acceptor_;
};

}  // namespace peerq::shm
