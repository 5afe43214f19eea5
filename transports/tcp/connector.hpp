#pragma once
// Connecting to whichever address of a name answers first (RFC 8305): one after the other, each a little
// later than the one before, or at once when that one failed.
//
// The kernel repeats an unanswered SYN at growing intervals, so it is slow to notice that a network is back.
// While the attempts are pending, an additional one is therefore started afresh at a fixed interval.

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/steady_timer.hpp>
#include <chrono>
#include <list>
#include <memory>
#include <string>
#include <vector>

#include "peerq/base/result.hpp"
#include "peerq/base/unique_function.hpp"

namespace peerq::tcp {

/// **Thread** the loop's.
class Connector : public std::enable_shared_from_this<Connector> {
 public:
  using Socket = boost::asio::ip::tcp::socket;
  using Endpoints = std::vector<boost::asio::ip::tcp::endpoint>;
  using Done = UniqueFunction<void(Result<Socket>)>;

  /// `done` is called once, unless `cancel` comes before. **Errors** unreachable: what was wrong with each.
  Connector(boost::asio::io_context& context, Endpoints endpoints, Done done)
      : context_(context), endpoints_(std::move(endpoints)), done_(std::move(done)) {}

  void start();
  void cancel();

  /// Both families in turns, beginning with that of the first; the order within each stays.
  static Endpoints in_turns(const std::vector<boost::asio::ip::address>& addresses, std::uint16_t port);

 private:
  static constexpr auto stagger = std::chrono::milliseconds(250);
  /// The kernel's own first repetition comes after a second.
  static constexpr auto first_retry = std::chrono::milliseconds(1'500);
  static constexpr auto retry_interval = std::chrono::milliseconds(750);

  void try_next();
  void retry_after(std::chrono::milliseconds pause);
  void retry();
  void connected(Socket& socket, const boost::asio::ip::tcp::endpoint& endpoint,
                 const boost::system::error_code& error);
  void failed(const boost::asio::ip::tcp::endpoint& endpoint, const std::string& why);
  void finish(Result<Socket> result);

  boost::asio::io_context& context_;
  const Endpoints endpoints_;
  Done done_;
  std::size_t next_ = 0;
  /// Not moved: pending operations refer to them.
  std::list<Socket> attempts_;
  std::size_t failed_count_ = 0;
  std::string failures_;
  boost::asio::steady_timer timer_{context_};
  /// The additional attempt. Its failure is ignored, since the first attempt at that address fails too.
  std::shared_ptr<Socket> retry_;
  std::size_t retries_ = 0;
  boost::asio::steady_timer retry_timer_{context_};
};

}  // namespace peerq::tcp
