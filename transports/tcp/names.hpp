#pragma once
// Look-ups of names. The system's way blocks, sometimes for long, and cannot be broken off: so it has threads
// of its own, which end when nobody asks, and are left behind when the transport goes.

#include <boost/asio/ip/address.hpp>
#include <functional>
#include <list>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "peerq/base/result.hpp"
#include "peerq/base/unique_function.hpp"

namespace peerq::tcp {

/// What `TcpOptions::look_up` is.
using LookUp = std::function<Result<std::vector<std::string>>(const std::string& name)>;

/// **Thread** any.
class Names : public std::enable_shared_from_this<Names> {
 public:
  using Addresses = std::vector<boost::asio::ip::address>;
  using Done = UniqueFunction<void(Result<Addresses>)>;

  /// An empty function stands for the system's way.
  explicit Names(LookUp look_up);

  /// Calls `done` on a thread of its own, with at least one address, or `unreachable`.
  void find(const std::string& name, Done done);

  /// Forgets who waits for its turn.
  void stop();

 private:
  struct Question {
    std::string name;
    Done done;
  };

  void answer_questions();

  /// A slow server of names holds up this many, then those behind them.
  static constexpr std::size_t threads_max = 8;

  const LookUp look_up_;
  std::mutex mutex_;
  std::list<Question> questions_;
  std::size_t threads_count_ = 0;
};

}  // namespace peerq::tcp
