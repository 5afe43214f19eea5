#pragma once
// Connects to whichever address of a host answers first (RFC 8305). Each attempt starts shortly after the
// previous one, or immediately when that one fails.
//
// The kernel repeats an unanswered SYN at growing intervals, so it is slow to notice that a network is back.
// While the attempts are pending, an additional one is therefore started afresh at a fixed interval.

#include <chrono>
#include <list>
#include <memory>
#include <string>
#include <vector>

#include "os/net/sockets.hpp"
#include "peerq/base/result.hpp"
#include "peerq/base/unique_function.hpp"

namespace peerq::tcp {

/// **Thread** the loop's.
class Connector : public std::enable_shared_from_this<Connector> {
 public:
  using Socket = os::TcpSocket;
  using Endpoints = std::vector<os::TcpEndpoint>;
  using Done = UniqueFunction<void(Result<Socket>)>;

  /// `endpoints` must not be empty. `done` is called once, unless the connector is cancelled first.
  /// **Errors** unreachable, with the cause for each address.
  Connector(boost::asio::io_context& context, Endpoints endpoints, Done done)
      : context_(context), endpoints_(std::move(endpoints)), done_(std::move(done)) {}

  void start();
  void cancel();

  /// Alternates between IPv4 and IPv6, starting with the family of the first address. The order within each
  /// family is preserved.
  static Endpoints interleave_families(const std::vector<boost::asio::ip::address>& addresses,
                                       std::uint16_t port);

 private:
  static constexpr auto stagger = std::chrono::milliseconds(250);
  /// The kernel's first retransmission comes after one second.
  static constexpr auto first_retry = std::chrono::milliseconds(1'500);
  static constexpr auto retry_interval = std::chrono::milliseconds(750);

  void try_next();
  void retry_after(std::chrono::milliseconds pause);
  void retry();
  void on_connect(Socket& socket, const os::TcpEndpoint& endpoint, const boost::system::error_code& error);
  void on_failure(const os::TcpEndpoint& endpoint, const std::string& why);
  void finish(Result<Socket> result);

  boost::asio::io_context& context_;
  const Endpoints endpoints_;
  /// Empty once the connector has finished or been cancelled.
  Done done_;
  /// The number of attempts started; at most one for each endpoint.
  std::size_t next_ = 0;
  /// A list, because pending operations refer to its elements.
  std::list<Socket> attempts_;
  std::size_t failed_count_ = 0;
  std::string failures_;
  os::LoopTimer timer_{context_};
  /// The additional attempt. Its failure is ignored, since the first attempt at that address fails too.
  std::shared_ptr<Socket> retry_;
  std::size_t retries_ = 0;
  os::LoopTimer retry_timer_{context_};
};

}  // namespace peerq::tcp
