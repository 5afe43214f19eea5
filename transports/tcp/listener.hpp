#pragma once
// A listening TCP socket. It pauses, and logs why, at the connection limit and when the system runs out of
// file descriptors or memory. New connections wait in the kernel's backlog meanwhile.

#include <chrono>
#include <memory>
#include <mutex>
#include <string>

#include "link.hpp"
#include "loop.hpp"
#include "os/listeners.hpp"
#include "os/net/sockets.hpp"
#include "peerq/port/transport.hpp"
#include "tls.hpp"

namespace peerq::tcp {

class Listener final : public LoopMember, public std::enable_shared_from_this<Listener> {
 public:
  struct Options {
    port::ListenOptions listen;
    /// Null for `tcp://`.
    std::shared_ptr<Tls> tls;
    std::chrono::seconds keepalive_time{};
    /// The options of accepted connections, except for the address.
    Link::Options link;
  };

  Listener(std::shared_ptr<Loop> loop, Options options, port::Acceptor acceptor);

  /// Returns the address with the assigned port. **Errors** in_use, invalid_argument, limit_exceeded.
  Result<std::string> listen(const os::TcpEndpoint& endpoint);
  /// Call it after `listen`. **Thread** the loop's.
  void accept_next();

  /// Stops listening, and waits for a running acceptor to return. **Thread** any, but not from the acceptor.
  void stop();
  void on_stop() override;
  bool resume() override;

 private:
  std::string url_of(const os::TcpEndpoint& endpoint) const;
  void on_readable();
  void admit(Link::Socket socket, const os::TcpEndpoint& from);
  void pause(int error_number);
  std::shared_ptr<void> acquire_slot();
  void release_slot() noexcept;

  const std::shared_ptr<Loop> loop_;
  const Options options_;

  /// Guards the fields below, and is held while the acceptor runs.
  std::mutex mutex_;
  port::Acceptor acceptor_;
  /// Closed by `stop`. Its pauses need no lock, because only the loop's thread uses them.
  os::ListeningSocket socket_;

  // Used only on the loop's thread.
  /// The number of slots that links hold; at most `connections_max`.
  std::size_t connections_count_ = 0;
  /// An accept or a pause is pending. There is never more than one of them.
  bool is_waiting_ = false;
  os::AcceptLog log_;
};

}  // namespace peerq::tcp
