#pragma once
// One I/O thread's event loop and its connections.

#include <array>
#include <memory>
#include <span>
#include <unordered_set>

#include "http/server/shared_state.hpp"
#include "os/net/event_loop.hpp"
#include "peerq/base/unique_function.hpp"

namespace peerq::http::server {

class Connection;

/// **Thread** the one that calls `run`, except for `post` and `try_post`.
class IoLoop : public os::EventLoop {
 public:
  /// Throws `boost::system::system_error` for lack of descriptors.
  explicit IoLoop(std::shared_ptr<SharedState> shared) : shared_(std::move(shared)) {}

  /// Returns after `stop`, when no connection is left.
  void run() noexcept;
  void stop();
  /// The caller must hold a reference to the loop, which could otherwise end before this call has returned.
  void post(Task task);

  /// A connection stays until it is closed and its request has been answered.
  void add(std::shared_ptr<Connection> connection);
  void remove(const std::shared_ptr<Connection>& connection);

  SharedState& shared() const noexcept { return *shared_; }
  bool is_stopping() const noexcept { return is_stopping_; }
  /// All connections read into this, so a waiting one needs no buffer.
  std::span<char> read_buffer() noexcept { return read_buffer_; }

 private:
  /// One periodic pass over all deadlines is cheaper than setting a timer several times per request.
  void schedule_deadline_check();
  void check_deadlines();
  void end_if_done();

  const std::shared_ptr<SharedState> shared_;
  os::LoopTimer timer_{context()};
  std::unordered_set<std::shared_ptr<Connection>> connections_;
  bool is_check_scheduled_ = false;
  bool is_stopping_ = false;
  std::array<char, std::size_t{64} << 10> read_buffer_{};
};

}  // namespace peerq::http::server
