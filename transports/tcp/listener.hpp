#pragma once
// A listening TCP socket. It pauses, and logs why, at the connection limit and when the system runs out of
// file descriptors or memory. New connections wait in the kernel's backlog meanwhile.

#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/steady_timer.hpp>
#include <chrono>
#include <functional>
#include <memory>
#include <mutex>
#include <string>

#include "link.hpp"
#include "loop.hpp"
#include "os/close_on_fork.hpp"
#include "peerq/port/transport.hpp"

namespace peerq::tcp {

class Listening final : public Member, public std::enable_shared_from_this<Listening> {
 public:
  using Endpoint = boost::asio::ip::tcp::endpoint;

  struct Options {
    bool is_tls = false;
    std::size_t connections_max = 0;
    std::chrono::seconds keepalive_time{};
    /// But for the address.
    Link::Options link;
    std::function<Result<std::unique_ptr<Stream>>(int socket)> make_stream;
    /// May be null.
    std::shared_ptr<Observer> observer;
  };

  Listening(std::shared_ptr<Loop> loop, Options options, port::Acceptor acceptor);

  /// Returns the bound endpoint. **Errors** in_use, invalid_argument, limit_exceeded.
  Result<Endpoint> listen(const Endpoint& endpoint);
  /// On the loop's thread, after `listen`.
  void accept_next();

  /// Returns when the acceptor is not running any more. **Thread** any; not the acceptor itself.
  void stop();
  void end_with_loop() override;

 private:
  boost::system::error_code accept(Link::Socket& socket);
  void accepted(const boost::system::error_code& error, Link::Socket socket);
  void welcome(Link::Socket socket);
  void pause(const boost::system::error_code& error);
  bool is_warning_due() const;
  void log_pause(const std::string& cause);
  void log_resumption();
  std::shared_ptr<void> take_place();

  const std::shared_ptr<Loop> loop_;
  const Options options_;
  /// For log lines; set by `listen`.
  std::string address_;

  /// Held while the acceptor runs, and over `socket_`.
  std::mutex mutex_;
  port::Acceptor acceptor_;
  boost::asio::ip::tcp::acceptor socket_;
  os::CloseOnFork close_on_fork_;
  bool is_stopped_ = false;

  // Of the loop's thread.
  boost::asio::steady_timer pause_;
  Endpoint from_;
  std::size_t connections_count_ = 0;
  /// An accept or a pause is pending. There is never more than one of them.
  bool is_waiting_ = false;
  /// A pause was logged, and no connection has been accepted since.
  bool is_pause_logged_ = false;
  std::chrono::steady_clock::time_point next_warning_{};
};

}  // namespace peerq::tcp
