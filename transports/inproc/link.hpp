#pragma once
// A connection inside one process: two sides and what is on its way between them.
//
// What is sent lies in `incoming` of the other side until the lane gives it to the handler there. A side ends
// once: at once, or after the frames that were on their way to it.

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

/// **Thread** any, but for what is the lane's. Handlers are called without a lock.
class Link : public std::enable_shared_from_this<Link> {
 public:
  Link(std::shared_ptr<Lane> lane, const std::string& address, const port::ConnectionLimits& limits,
       std::shared_ptr<port::ConnectionHandler> dialling_handler);

  // The lane's, one after the other.
  /// There is somebody to ask. False when the dialling side does not want it any more.
  bool prepare(const port::ConnectionLimits& listening_limits);
  /// Both sides are there. `place` is kept until the listening side has ended.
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
  /// Lets go of handlers that will never be called again, because the lane is gone.
  void abandon();

 private:
  struct Side {
    // The lane's.
    std::shared_ptr<port::ConnectionHandler> handler;
    bool told_open = false;
    /// Taken from `incoming`; those before `next` have been given to the handler.
    std::vector<SharedBytes> batch;
    std::size_t next = 0;

    // Under the lock.
    std::vector<SharedBytes> incoming;
    /// The initial limits; `frame_bytes_max` below has the current one for frames.
    port::ConnectionLimits limits;
    /// More than `unsent_bytes_low` was unsent, and still is.
    bool pressed = false;
    /// `on_writable` is to be called.
    bool writable = false;
    bool paused = false;
    /// A turn is posted and has not begun.
    bool due = false;
    /// That turn could not be posted, so the next change of the link tries again.
    bool is_turn_lost = false;
    std::optional<Error> end;
    /// The end does not wait for frames.
    bool ends_now = false;

    // Written under the lock, read by anybody.
    /// What this side sent and the other one's handler has not seen.
    std::atomic<std::size_t> unsent{0};
    std::atomic<std::size_t> frame_bytes_max{0};
    /// No frame is to be given: `paused` or `ends_now`.
    std::atomic<bool> halted{false};
  };
  class Change;

  Side& at(SideName name) noexcept { return sides_[static_cast<std::size_t>(name)]; }
  const Side& at(SideName name) const noexcept { return sides_[static_cast<std::size_t>(name)]; }

  /// Without the lock.
  void post_turn(SideName name) noexcept;

  // The lane's.
  /// An exception, also of a handler, ends the link.
  void turn(SideName name) noexcept;
  void take_turn(SideName name);
  /// How many bytes the handler got.
  std::size_t give_frames(Side& side);
  bool refill(Side& side);
  void tell_end(SideName name, const Error& why);

  const std::shared_ptr<Lane> lane_;
  const port::PeerIdentity peer_;
  std::mutex mutex_;
  std::array<Side, 2> sides_;
  // The lane's.
  bool open_ = false;
  std::shared_ptr<void> place_;
};

}  // namespace peerq::inproc
