#pragma once
// The thread on which everything of one transport happens but direct writes and look-ups of names.

#include <atomic>
#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <memory>
#include <mutex>
#include <thread>
#include <unordered_map>

#include "peerq/base/result.hpp"

namespace peerq::tcp {

/// What lives on a loop and must end before it does.
class Member {
 public:
  virtual ~Member() = default;
  /// On the loop's thread.
  virtual void end_with_loop() = 0;
};

/// **Thread** any.
class Loop : public std::enable_shared_from_this<Loop> {
 public:
  boost::asio::io_context& context() noexcept { return context_; }

  /// Whether the caller is the loop's thread.
  bool runs_caller() const noexcept { return runs_on_.load() == std::this_thread::get_id(); }

  /// Creates Asio's descriptors and the thread now, instead of on first use. **Errors** limit_exceeded.
  Result<void> start();

  /// Keeps the member until `remove`. The first one starts the thread.
  void add(std::shared_ptr<Member> member);
  void remove(const Member* member);

  /// Ends all members, and returns when the thread has ended; on that thread itself it ends soon after.
  void stop();

 private:
  /// Under the lock.
  void start_thread_once();
  void run();
  void end_members();

  // Asked for one thread, Asio spares locks where the loop posts to itself; others may still post.
  boost::asio::io_context context_{1};
  boost::asio::executor_work_guard<boost::asio::io_context::executor_type> work_{context_.get_executor()};
  std::atomic<std::thread::id> runs_on_{};
  std::mutex mutex_;
  std::unordered_map<const Member*, std::shared_ptr<Member>> members_;
  std::thread thread_;
  bool is_stopping_ = false;
};

}  // namespace peerq::tcp
