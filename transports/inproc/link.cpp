#include "link.hpp"

#include <unistd.h>

#include <algorithm>
#include <cstdint>
#include <cstring>
#include <new>
#include <utility>

#include "peerq/port/framing.hpp"

namespace peerq::inproc {

namespace {

/// A connection yields to the others after it has delivered this much.
constexpr std::size_t turn_frames_max = 256;
constexpr std::size_t turn_bytes_max = 1024 * 1024;

port::PeerIdentity identity_of_this_process(const std::string& address) {
  port::PeerIdentity peer;
  peer.same_process = true;
  peer.uid = ::getuid();
  peer.is_private = true;
  peer.address = address;
  return peer;
}

bool is_aligned(const SharedBytes& bytes) noexcept {
  return reinterpret_cast<std::uintptr_t>(bytes.bytes().data()) % 8 == 0;
}

/// Joins the parts into one aligned frame. A single aligned part is returned without a copy.
SharedBytes joined(std::span<const SharedBytes> parts, std::size_t size) {
  const auto filled =
      std::find_if(parts.begin(), parts.end(), [](const auto& part) { return !part.empty(); });
  if (filled->size() == size && is_aligned(*filled)) return *filled;
  auto [frame, room] = SharedBytes::allocate(size);
  std::size_t at = 0;
  for (const SharedBytes& part : parts) {
    if (!part.empty()) std::memcpy(room.data() + at, part.bytes().data(), part.size());
    at += part.size();
  }
  return frame;
}

}  // namespace

/// Holds the link's lock. The destructor releases it, and then posts the turns that were requested.
class Link::Change {
 public:
  explicit Change(Link& link) : link_(link), lock_(link.mutex_) {}
  Change(const Change&) = delete;
  Change& operator=(const Change&) = delete;
  ~Change() {
    for (std::size_t i = 0; i < wanted_.size(); ++i)
      wanted_[i] = std::exchange(link_.sides_[i].is_turn_lost, false) || wanted_[i];
    lock_.unlock();
    for (const SideName name : {SideName::dialling, SideName::listening}) {
      if (wanted_[static_cast<std::size_t>(name)]) link_.post_turn(name);
    }
  }

  void want_turn(SideName name) noexcept {
    if (!std::exchange(link_.at(name).due, true)) wanted_[static_cast<std::size_t>(name)] = true;
  }

  /// Only the first reason is kept, but a later call can turn a graceful end into an immediate one.
  void end(SideName name, const Error& why, bool now) {
    Side& side = link_.at(name);
    if (side.end && (side.ends_now || !now)) return;  // nothing changes, so no turn is needed
    if (!side.end) side.end = why;
    side.unsent = 0;
    side.ends_now = now;
    side.halted = side.paused || side.ends_now;
    want_turn(name);
  }

 private:
  Link& link_;
  std::unique_lock<std::mutex> lock_;
  std::array<bool, 2> wanted_{};
};

Link::Link(std::shared_ptr<Lane> lane, const std::string& address, const port::ConnectionLimits& limits,
           std::shared_ptr<port::ConnectionHandler> dialling_handler)
    : lane_(std::move(lane)), peer_(identity_of_this_process(address)) {
  Side& side = at(SideName::dialling);
  side.handler = std::move(dialling_handler);
  side.limits = limits;
  side.frame_bytes_max = limits.frame_bytes_max;
}

bool Link::prepare(const port::ConnectionLimits& limits) {
  const std::lock_guard lock(mutex_);
  Side& side = at(SideName::listening);
  side.limits = limits;
  side.frame_bytes_max = limits.frame_bytes_max;
  return !side.ends_now;
}

void Link::open(std::shared_ptr<port::ConnectionHandler> listening_handler, std::shared_ptr<void> place) {
  at(SideName::listening).handler = std::move(listening_handler);
  place_ = std::move(place);
  open_ = true;
  Change change(*this);
  change.want_turn(SideName::dialling);
  change.want_turn(SideName::listening);
}

Result<void> Link::send(SideName from, std::span<const SharedBytes> parts) {
  std::size_t size = 0;
  for (const SharedBytes& part : parts) size += part.size();
  if (size == 0) return Error(errc::invalid_argument, "cannot send an empty frame");
  SharedBytes frame = joined(parts, size);

  Change change(*this);
  Side& side = at(from);
  if (side.end) return Error(errc::closed, "the connection has ended");
  if (side.unsent + size > side.limits.unsent_bytes_max) {
    for (const SideName name : {from, opposite(from)}) change.end(name, errc::slow_consumer, true);
    return errc::slow_consumer;
  }
  side.unsent += size;
  side.pressed = side.pressed || side.unsent > side.limits.unsent_bytes_low;
  Side& reader = at(opposite(from));
  reader.incoming.push_back(std::move(frame));
  if (!reader.paused) change.want_turn(opposite(from));
  return {};
}

void Link::pause(SideName name, bool paused) {
  Change change(*this);
  Side& side = at(name);
  side.paused = paused;
  side.halted = paused || side.ends_now;
  if (!paused) change.want_turn(name);
}

// The frames sent so far are already in the other side's queue, so this side can end immediately.
void Link::close(SideName name, bool drops_frames) {
  Change change(*this);
  const bool ended = at(name).end.has_value();
  change.end(name, errc::closed, true);
  if (!ended) change.end(opposite(name), errc::closed, drops_frames);
}

void Link::fail(const Error& why) {
  Change change(*this);
  for (const SideName name : {SideName::dialling, SideName::listening}) change.end(name, why, true);
}

void Link::shut_down() {
  fail(errc::closed);
  // A sending thread may have claimed a side's next turn, and post it only after the runner has finished.
  for (const SideName name : {SideName::dialling, SideName::listening}) post_turn(name);
}

void Link::abandon() {
  for (Side& side : sides_) side.handler.reset();
}

void Link::post_turn(SideName name) noexcept {
  try {
    lane_->post([link = shared_from_this(), name] { link->turn(name); });
  } catch (const std::bad_alloc&) {
    const std::lock_guard lock(mutex_);
    at(name).is_turn_lost = true;
  }
}

void Link::turn(SideName name) noexcept {
  try {
    take_turn(name);
  } catch (...) {
    Change change(*this);
    for (const SideName side : {SideName::dialling, SideName::listening}) {
      change.end(side, errc::unreachable, true);
      if (at(side).handler != nullptr) change.want_turn(side);
    }
  }
}

void Link::take_turn(SideName name) {
  Side& side = at(name);
  bool ends_now = false;
  {
    const std::lock_guard lock(mutex_);
    side.due = false;
    ends_now = side.ends_now;
  }
  if (side.handler == nullptr) return;
  if (open_ && !ends_now && !std::exchange(side.told_open, true)) side.handler->on_open();
  const std::size_t given = side.told_open ? give_frames(side) : 0;

  std::optional<Error> end;
  bool writable = false;
  {
    Change change(*this);
    Side& sender = at(opposite(name));
    if (!sender.end) sender.unsent -= given;
    if (sender.pressed && sender.unsent <= sender.limits.unsent_bytes_low) {
      sender.pressed = false;
      sender.writable = true;
      change.want_turn(opposite(name));
    }
    writable = std::exchange(side.writable, false) && !side.end;
    const bool frames_left = side.next < side.batch.size() || !side.incoming.empty();
    if (side.end && (side.ends_now || !frames_left)) end = side.end;
    if (!end && frames_left && !side.paused) change.want_turn(name);
  }
  if (writable) side.handler->on_writable();
  if (end) tell_end(name, *end);
}

std::size_t Link::give_frames(Side& side) {
  std::size_t bytes = 0;
  for (std::size_t count = 0; count < turn_frames_max && bytes < turn_bytes_max; ++count) {
    if (side.halted || !refill(side)) break;
    SharedBytes frame = std::move(side.batch[side.next++]);
    if (frame.size() > side.frame_bytes_max) {
      fail(port::frame_size_error(frame.size(), side.frame_bytes_max));
      break;
    }
    bytes += frame.size();
    side.handler->on_frame(std::move(frame));
  }
  return bytes;
}

/// Refills the batch if it is used up. Returns whether a frame is available.
bool Link::refill(Side& side) {
  if (side.next < side.batch.size()) return true;
  side.batch.clear();
  side.next = 0;
  const std::lock_guard lock(mutex_);
  side.batch.swap(side.incoming);
  return !side.batch.empty();
}

void Link::tell_end(SideName name, const Error& why) {
  Side& side = at(name);
  std::vector<SharedBytes> dropped = std::exchange(side.batch, {});
  side.next = 0;
  {
    const std::lock_guard lock(mutex_);
    dropped.swap(side.incoming);
  }
  const auto handler = std::exchange(side.handler, nullptr);
  handler->on_end(why);
  if (name == SideName::listening) place_.reset();
}

}  // namespace peerq::inproc
