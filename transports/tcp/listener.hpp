#pragma once
// A port that is listened on. Connections are accepted as long as there is room for them.

#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/steady_timer.hpp>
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
  };

  Listening(std::shared_ptr<Loop> loop, Options options, port::Acceptor acceptor);

  /// Returns where. **Errors** in_use, invalid_argument.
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
  void pause();
  std::shared_ptr<void> take_place();

  const std::shared_ptr<Loop> loop_;
  const Options options_;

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
  bool is_accepting_ = false;
};

}  // namespace peerq::tcp
