#pragma once
// A connection within one process: its two sides and the frames in flight between them.
//
// A sent frame stays in the receiving side's `incoming` until the task runner delivers it. A turn is one task
// that delivers the pending events of one side. Each side ends exactly once, either immediately or after it
// has received the frames in flight.

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "peerq/port/transport.hpp"
#include "task_runner.hpp"

namespace peerq::inproc {

enum class Role : std::uint8_t { client, server };

constexpr Role opposite(Role side) noexcept { return side == Role::client ? Role::server : Role::client; }

/// **Thread** any, except where noted. Handlers are called without the lock.
class Link : public std::enable_shared_from_this<Link> {
 public:
  Link(std::shared_ptr<TaskRunner> runner, const std::string& address, const port::ConnectionLimits& limits,
       std::shared_ptr<port::ConnectionHandler> client_handler);

  // The task runner calls these two once each, in this order.
  /// Sets the server's limits before the acceptor runs. Returns false if the client has cancelled.
  bool prepare(const port::ConnectionLimits& server_limits);
  /// Opens both sides. `slot` is held until the server's side has ended.
  void open(std::shared_ptr<port::ConnectionHandler> server_handler, std::shared_ptr<void> slot);

  Result<void> send(Role from, std::span<const SharedBytes> parts);
  std::size_t unsent_bytes(Role from) const noexcept { return at(from).unsent.load(); }
  void pause(Role role, bool paused);
  void allow_frames(Role role, std::size_t size) noexcept { at(role).frame_bytes_max.store(size); }
  const port::PeerIdentity& peer() const noexcept { return peer_; }
  /// Ends this side at once, and the other after the frames that it was sent, unless `drops_frames` is set.
  void close(Role role, bool drops_frames);
  /// Ends both sides at once, if they have not ended.
  void fail(const Error& why);
  /// Like `fail` with `closed`, and the turns that report it have been posted on return.
  void shut_down();
  /// Releases the handlers after the task runner has finished, when they can no longer be called.
  void release_handlers();

 private:
  struct Side {
    // Used only by the task runner.
    std::shared_ptr<port::ConnectionHandler> handler;
    bool is_open_reported = false;
    /// Frames taken from `incoming`. Those before `next` have been delivered.
    std::vector<SharedBytes> batch;
    std::size_t next = 0;

    // Guarded by the lock.
    std::vector<SharedBytes> incoming;
    /// The initial limits; `frame_bytes_max` below has the current one for frames.
    port::ConnectionLimits limits;
    /// The unsent bytes have exceeded `unsent_bytes_low`, and have not fallen back yet.
    bool is_above_low = false;
    /// A call of `on_writable` is pending.
    bool writable = false;
    bool paused = false;
    /// A turn is posted and has not begun.
    bool is_turn_pending = false;
    /// That turn could not be posted, so the next update of the link tries again.
    bool is_turn_lost = false;
    /// Why this side ends. Once set, it never changes.
    std::optional<Error> end;
    /// The side ends without receiving its queued frames. Implies that `end` is set.
    bool ends_now = false;

    // These may be read without the lock.
    /// The bytes that this side has sent, less those delivered by completed turns of the other side; 0 once
    /// `end` is set. Written under the lock.
    std::atomic<std::size_t> unsent{0};
    std::atomic<std::size_t> frame_bytes_max{0};
    /// Delivery is suspended. Always equals `paused || ends_now`, and is written under the lock.
    std::atomic<bool> halted{false};
  };
  class Update;

  Side& at(Role role) noexcept { return sides_[static_cast<std::size_t>(role)]; }
  const Side& at(Role role) const noexcept { return sides_[static_cast<std::size_t>(role)]; }

  /// The caller must not hold the lock.
  void post_turn(Role role) noexcept;

  // Called only by the task runner.
  /// Any exception, including one from a handler, ends the link.
  void run_turn(Role role) noexcept;
  void deliver_events(Role role);
  /// Returns the number of bytes delivered.
  std::size_t deliver_frames(Side& side);
  bool refill(Side& side);
  void report_end(Role role, const Error& why);

  const std::shared_ptr<TaskRunner> runner_;
  const port::PeerIdentity peer_;
  std::mutex mutex_;
  std::array<Side, 2> sides_;
  // Used only by the task runner.
  bool open_ = false;
  std::shared_ptr<void> slot_;
};

}  // namespace peerq::inproc
