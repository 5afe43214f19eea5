#pragma once
// Host name resolution. The system's resolver blocks and cannot be cancelled, so each look-up has a thread of
// its own, which may outlive the transport. The dials of one name share its look-ups, and no name waits for
// another.

#include <boost/asio/ip/address.hpp>
#include <chrono>
#include <functional>
#include <map>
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

  /// An empty function selects the system's resolver.
  explicit Names(LookUp look_up);

  /// Calls `done` on another thread, with at least one address or `unreachable`. Once `owner` has expired,
  /// `done` may be dropped instead.
  void find(const std::string& name, std::weak_ptr<const void> owner, Done done);

  /// Drops the callbacks that are waiting.
  void stop();

 private:
  struct Waiter {
    std::weak_ptr<const void> owner;
    Done done;
  };
  /// A name with look-ups in progress. The first one that returns answers all waiters.
  struct Pending {
    std::vector<Waiter> waiters;
    int look_ups = 0;
    /// From this time on a new waiter starts another look-up, because the earlier ones may hang.
    std::chrono::steady_clock::time_point retry_at;
  };

  void resolve(const std::string& name);
  std::vector<Waiter> end_look_up(const std::string& name);

  static constexpr int look_ups_per_name_max = 8;

  const LookUp look_up_;
  std::mutex mutex_;
  std::map<std::string, Pending> pending_;
};

}  // namespace peerq::tcp
