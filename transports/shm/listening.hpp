#pragma once
// An address that is listened on, and the making of connections by that side.

#include <memory>
#include <mutex>
#include <string>

#include "link.hpp"
#include "os/listeners.hpp"
#include "socket_file.hpp"
#include "users.hpp"

namespace peerq::shm {

/// Accepts sockets and makes links of those that greet. It pauses, and logs why, at the connection limit and
/// when the system runs out of file descriptors or memory.
class Listening final : public Source, public std::enable_shared_from_this<Listening> {
 public:
  struct Options {
    port::ListenOptions listen;
    std::size_t ring_bytes;
    Users users;
    /// For log lines.
    std::string address;
  };

  Listening(std::shared_ptr<Loop> loop, Options options, SocketFile file, port::Acceptor acceptor)
      : loop_(std::move(loop)),
        options_(std::move(options)),
        log_(options_.listen.observer, options_.address),
        file_(std::move(file)),
        acceptor_(std::move(acceptor)) {}

  /// Returns when the acceptor is not running any more. **Thread** any, but not the acceptor.
  void end();

  // The loop's thread:

  /// Starts or resumes accepting.
  void resume();
  /// A socket has greeted.
  void admit(Descriptor socket, const Peer& peer);
  /// A socket that had been accepted is gone.
  void leave();

  void on_event(int, std::uint32_t) override { accept_one(); }
  void on_time() override;
  void on_stop() override;
  bool is_listener() const noexcept override { return true; }

 private:
  bool is_full() const noexcept { return connections_count_ >= options_.listen.connections_max; }
  void accept_one();
  void watch();
  void pause();
  /// Pauses for a moment, because the system does not signal the end of a shortage.
  void back_off(const std::string& cause);
  /// Null when it refuses, which the other side is told, and when nobody listens any more.
  std::shared_ptr<port::ConnectionHandler> ask_acceptor(const std::shared_ptr<Link>& link,
                                                        const Descriptor& socket);

  const std::shared_ptr<Loop> loop_;
  const Options options_;

  // The loop's thread's:
  std::size_t connections_count_ = 0;
  bool is_watched_ = false;
  bool is_backing_off_ = false;
  os::AcceptLog log_;
  bool is_ended_ = false;

  SocketFile file_;
  /// Held while the acceptor runs.
  std::mutex mutex_;
  port::Acceptor acceptor_;
};

}  // namespace peerq::shm
