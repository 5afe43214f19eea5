#include "link.hpp"

#include <unistd.h>

#include <algorithm>
#include <cstdint>
#include <cstring>
#include <new>
#include <utility>

#include "peerq/base/assert.hpp"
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
SharedBytes join_parts(std::span<const SharedBytes> parts, std::size_t size) {
  const auto filled =
      std::find_if(parts.begin(), parts.end(), [](const auto& part) { return !part.empty(); });
  if (filled->size() == size && is_aligned(*filled)) return *filled;
  auto [frame, buffer] = SharedBytes::allocate(size);
  std::size_t at = 0;
  for (const SharedBytes& part : parts) {
    if (!part.empty()) std::memcpy(buffer.data() + at, part.bytes().data(), part.size());
    at += part.size();
  }
  return frame;
}

}  // namespace

/// Holds the link's lock. The destructor releases it, and then posts the turns that were requested.
class Link::Update {
 public:
  explicit Update(Link& link) : link_(link), lock_(link.mutex_) {}
  Update(const Update&) = delete;
  Update& operator=(const Update&) = delete;
  ~Update() {
    for (std::size_t i = 0; i < requested_.size(); ++i)
      requested_[i] = std::exchange(link_.sides_[i].is_turn_lost, false) || requested_[i];
    lock_.unlock();
    for (const Role role : {Role::client, Role::server}) {
      if (requested_[static_cast<std::size_t>(role)]) link_.post_turn(role);
    }
  }

  void request_turn(Role role) noexcept {
    if (!std::exchange(link_.at(role).is_turn_pending, true))
      requested_[static_cast<std::size_t>(role)] = true;
  }

  /// Only the first reason is kept, but a later call can turn a graceful end into an immediate one.
  void end(Role role, const Error& why, bool now) {
    Side& side = link_.at(role);
    if (side.end && (side.ends_now || !now)) return;  // nothing changes, so no turn is needed
    if (!side.end) side.end = why;
    side.unsent = 0;
    side.ends_now = now;
    side.halted = side.paused || side.ends_now;
    request_turn(role);
  }

 private:
  Link& link_;
  std::unique_lock<std::mutex> lock_;
  std::array<bool, 2> requested_{};
};

Link::Link(std::shared_ptr<TaskRunner> runner, const std::string& address,
           const port::ConnectionLimits& limits, std::shared_ptr<port::ConnectionHandler> client_handler)
    : runner_(std::move(runner)), peer_(identity_of_this_process(address)) {
  Side& side = at(Role::client);
  side.handler = std::move(client_handler);
  side.limits = limits;
  side.frame_bytes_max = limits.frame_bytes_max;
}

bool Link::prepare(const port::ConnectionLimits& limits) {
  const std::lock_guard lock(mutex_);
  Side& side = at(Role::server);
  side.limits = limits;
  side.frame_bytes_max = limits.frame_bytes_max;
  return !side.ends_now;
}

void Link::open(std::shared_ptr<port::ConnectionHandler> server_handler, std::shared_ptr<void> slot) {
  PEERQ_ASSERT(!open_);
  at(Role::server).handler = std::move(server_handler);
  slot_ = std::move(slot);
  open_ = true;
  Update update(*this);
  update.request_turn(Role::client);
  update.request_turn(Role::server);
}

Result<void> Link::send(Role from, std::span<const SharedBytes> parts) {
  const std::size_t size = port::size_of(parts);
  if (size == 0) return Error(errc::invalid_argument, "cannot send an empty frame");
  SharedBytes frame = join_parts(parts, size);

  Update update(*this);
  Side& side = at(from);
  if (side.end) return Error(errc::closed, "the connection has ended");
  if (side.unsent + size > side.limits.unsent_bytes_max) {
    for (const Role role : {from, opposite(from)}) update.end(role, errc::slow_consumer, true);
    return errc::slow_consumer;
  }
  Side& reader = at(opposite(from));
  reader.incoming.push_back(std::move(frame));  // first, because it may throw
  side.unsent += size;
  side.is_above_low = side.is_above_low || side.unsent > side.limits.unsent_bytes_low;
  if (!reader.paused) update.request_turn(opposite(from));
  return {};
}

void Link::pause(Role role, bool paused) {
  Update update(*this);
  Side& side = at(role);
  side.paused = paused;
  side.halted = paused || side.ends_now;
  if (!paused) update.request_turn(role);
}

// The frames sent so far are already in the other side's queue, so this side can end immediately.
void Link::close(Role role, bool drops_frames) {
  Update update(*this);
  const bool ended = at(role).end.has_value();
  update.end(role, errc::closed, true);
  if (!ended) update.end(opposite(role), errc::closed, drops_frames);
}

void Link::fail(const Error& why) {
  Update update(*this);
  for (const Role role : {Role::client, Role::server}) update.end(role, why, true);
}

void Link::shut_down() {
  fail(errc::closed);
  // A sending thread may have claimed a side's next turn, and post it only after the runner has finished.
  for (const Role role : {Role::client, Role::server}) post_turn(role);
}

void Link::release_handlers() {
  for (Side& side : sides_) side.handler.reset();
}

void Link::post_turn(Role role) noexcept {
  try {
    runner_->post([link = shared_from_this(), role] { link->run_turn(role); });
  } catch (const std::bad_alloc&) {
    const std::lock_guard lock(mutex_);
    at(role).is_turn_lost = true;
  }
}

void Link::run_turn(Role role) noexcept {
  try {
    deliver_events(role);
  } catch (...) {
    Update update(*this);
    for (const Role side : {Role::client, Role::server}) {
      update.end(side, errc::unreachable, true);
      if (at(side).handler != nullptr) update.request_turn(side);
    }
  }
}

void Link::deliver_events(Role role) {
  Side& side = at(role);
  bool ends_now = false;
  {
    const std::lock_guard lock(mutex_);
    side.is_turn_pending = false;
    PEERQ_ASSERT(side.end || !side.ends_now);
    ends_now = side.ends_now;
  }
  if (side.handler == nullptr) return;
  if (open_ && !ends_now && !std::exchange(side.is_open_reported, true)) side.handler->on_open();
  const std::size_t delivered = side.is_open_reported ? deliver_frames(side) : 0;

  std::optional<Error> end;
  bool writable = false;
  {
    Update update(*this);
    Side& sender = at(opposite(role));
    PEERQ_ASSERT(sender.end || delivered <= sender.unsent);
    if (!sender.end) sender.unsent -= delivered;
    if (sender.is_above_low && sender.unsent <= sender.limits.unsent_bytes_low) {
      sender.is_above_low = false;
      sender.writable = true;
      update.request_turn(opposite(role));
    }
    writable = std::exchange(side.writable, false) && !side.end;
    const bool frames_left = side.next < side.batch.size() || !side.incoming.empty();
    if (side.end && (side.ends_now || !frames_left)) end = side.end;
    if (!end && frames_left && !side.paused) update.request_turn(role);
  }
  if (writable) side.handler->on_writable();
  if (end) report_end(role, *end);
}

std::size_t Link::deliver_frames(Side& side) {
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

void Link::report_end(Role role, const Error& why) {
  Side& side = at(role);
  std::vector<SharedBytes> dropped = std::exchange(side.batch, {});
  side.next = 0;
  {
    const std::lock_guard lock(mutex_);
    dropped.swap(side.incoming);
  }
  const auto handler = std::exchange(side.handler, nullptr);
  handler->on_end(why);
  if (role == Role::server) slot_.reset();
}

}  // namespace peerq::inproc
