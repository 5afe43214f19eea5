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

#include "lane.hpp"
#include "peerq/port/transport.hpp"

namespace peerq::inproc {

enum class SideName : std::uint8_t { dialling, listening };

constexpr SideName opposite(SideName side) noexcept {
  return side == SideName::dialling ? SideName::listening : SideName::dialling;
}

/// **Thread** any, except where noted. Handlers are called without the lock.
class Link : public std::enable_shared_from_this<Link> {
 public:
  Link(std::shared_ptr<Lane> lane, const std::string& address, const port::ConnectionLimits& limits,
       std::shared_ptr<port::ConnectionHandler> dialling_handler);

  // The task runner calls these two once each, in this order.
  /// Sets the server's limits before the acceptor runs. Returns false if the client has cancelled.
  bool prepare(const port::ConnectionLimits& listening_limits);
  /// Opens both sides. `slot` is held until the server's side has ended.
  void open(std::shared_ptr<port::ConnectionHandler> listening_handler, std::shared_ptr<void> place);

  Result<void> send(SideName from, std::span<const SharedBytes> parts);
  std::size_t unsent_bytes(SideName from) const noexcept { return at(from).unsent.load(); }
  void pause(SideName name, bool paused);
  void allow_frames(SideName name, std::size_t size) noexcept { at(name).frame_bytes_max.store(size); }
  const port::PeerIdentity& peer() const noexcept { return peer_; }
  /// Ends this side at once, and the other after the frames that it was sent, unless `drops_frames` is set.
  void close(SideName name, bool drops_frames);
  /// Ends both sides at once, if they have not ended.
  void fail(const Error& why);
  /// Like `fail` with `closed`, and the turns that report it have been posted on return.
  void shut_down();
  /// Releases the handlers after the task runner has finished, when they can no longer be called.
  void abandon();

 private:
  struct Side {
    // Used only by the task runner.
    std::shared_ptr<port::ConnectionHandler> handler;
    bool told_open = false;
    /// Frames taken from `incoming`. Those before `next` have been delivered.
    std::vector<SharedBytes> batch;
    std::size_t next = 0;

    // Guarded by the lock.
    std::vector<SharedBytes> incoming;
    /// The initial limits; `frame_bytes_max` below has the current one for frames.
    port::ConnectionLimits limits;
    /// The unsent bytes have exceeded `unsent_bytes_low`, and have not fallen back yet.
    bool pressed = false;
    /// A call of `on_writable` is pending.
    bool writable = false;
    bool paused = false;
    /// A turn is posted and has not begun.
    bool due = false;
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
  class Change;

  Side& at(SideName name) noexcept { return sides_[static_cast<std::size_t>(name)]; }
  const Side& at(SideName name) const noexcept { return sides_[static_cast<std::size_t>(name)]; }

  /// The caller must not hold the lock.
  void post_turn(SideName name) noexcept;

  // Called only by the task runner.
  /// Any exception, including one from a handler, ends the link.
  void turn(SideName name) noexcept;
  void take_turn(SideName name);
  /// Returns the number of bytes delivered.
  std::size_t give_frames(Side& side);
  bool refill(Side& side);
  void tell_end(SideName name, const Error& why);

  const std::shared_ptr<Lane> lane_;
  const port::PeerIdentity peer_;
  std::mutex mutex_;
  std::array<Side, 2> sides_;
  // Used only by the task runner.
  bool open_ = false;
  std::shared_ptr<void> place_;
};

}  // namespace peerq::inproc
