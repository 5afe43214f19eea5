#pragma once
// Host name resolution. The system's resolver blocks and cannot be cancelled, so each look-up has a thread of
// its own, which outlives the transport only if it hangs. The dials of one name share its look-ups, and no
// name waits for another.

#include <boost/asio/ip/address.hpp>
#include <chrono>
#include <condition_variable>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "peerq/base/result.hpp"
#include "peerq/base/unique_function.hpp"

namespace peerq::tcp {

/// The type of `TcpOptions::look_up`.
using LookUp = std::function<Result<std::vector<std::string>>(const std::string& name)>;

/// **Thread** any.
class Resolver : public std::enable_shared_from_this<Resolver> {
 public:
  using Addresses = std::vector<boost::asio::ip::address>;
  using Done = UniqueFunction<void(Result<Addresses>)>;

  /// An empty function selects the system's resolver.
  explicit Resolver(LookUp look_up);

  /// Calls `done` on another thread, with at least one address or `unreachable`. Once `owner` has expired,
  /// `done` may be dropped instead.
  void resolve(const std::string& name, std::weak_ptr<const void> owner, Done done);

  /// Drops the callbacks that are waiting and those of later calls. Joins the threads that finish within
  /// `stop_wait_max`, and detaches the others. It must be called before the object is released.
  void stop();

 private:
  struct Waiter {
    std::weak_ptr<const void> owner;
    Done done;
  };
  /// A name with look-ups in progress. The first one that returns answers all waiters.
  struct Pending {
    std::vector<Waiter> waiters;
    /// The number of look-ups in progress; at most `look_ups_per_name_max`.
    int look_ups = 0;
    /// From this time on a new waiter starts another look-up, because the earlier ones may hang.
    std::chrono::steady_clock::time_point retry_at;
  };

  struct Worker {
    std::thread thread;
    /// The thread has run all callbacks, and will not take the lock again.
    bool is_finished = false;
  };

  void start_worker(const std::string& name);
  void join_finished_workers();
  void run_look_up(const std::string& name);
  std::vector<Waiter> end_look_up(const std::string& name);

  static constexpr int look_ups_per_name_max = 8;
  static constexpr std::chrono::milliseconds stop_wait_max{500};

  const LookUp look_up_;
  /// Guards the fields below.
  std::mutex mutex_;
  /// Empty once `is_stopped_` is set.
  std::map<std::string, Pending> pending_;
  /// Each thread refers to its entry until it is finished, even after it was detached.
  std::list<Worker> workers_;
  std::condition_variable worker_finished_;
  bool is_stopped_ = false;
};

}  // namespace peerq::tcp
