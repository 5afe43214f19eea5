#include "link.hpp"

#include <sys/socket.h>

#include <array>
#include <utility>

namespace peerq::shm {

namespace {

/// The timeout that `Connection::close` documents.
constexpr auto closing_time = std::chrono::seconds(5);
/// A connection yields to the others after it has read this much.
constexpr std::uint64_t turn_bytes_max = 1024 * 1024;

}  // namespace

std::shared_ptr<port::Connection> Link::for_user() {
  return {this,
          [self = shared_from_this()](port::Connection*) mutable { std::exchange(self, {})->cancel(); }};
}

void Link::resume_reading() {
  is_paused_.store(false);
  ask_for_turn();
}

void Link::allow_frames(std::size_t frame_bytes_max) {
  std::size_t before = frame_bytes_max_.load();
  while (before < frame_bytes_max && !frame_bytes_max_.compare_exchange_weak(before, frame_bytes_max)) {
  }
}

void Link::close() {
  drops_frames_.store(true);
  outbox_.close();
  loop_->post([self = shared_from_this()] { self->begin_closing(); });
}

void Link::cancel() {
  drops_frames_.store(true);
  outbox_.close();
  loop_->post([self = shared_from_this()] { self->end(errc::closed); });
}

void Link::ask_for_turn() {
  loop_->post([self = shared_from_this()] {
    self->hear_news();
    if (self->wire_ != nullptr) self->wake_up();
  });
}

void Link::wake_up() {
  reader_->ring().wake();
  loop_->keep_busy(shared_from_this());
}

void Link::begin_closing() {
  if (is_ended_ || is_closing_) return;
  is_closing_ = true;
  loop_->set_timer(shared_from_this(), Clock::now() + closing_time);
  // Keep reading and discarding input, because the remote side may not read until it has finished sending.
  if (wire_ != nullptr) wake_up();
}

void Link::open(Wire wire, port::PeerIdentity peer) {
  maker_ = nullptr;
  peer_ = std::move(peer);
  wire_ = std::make_shared<Wire>(std::move(wire));
  reader_.emplace(wire_->incoming);
  const auto self = shared_from_this();
  if (!loop_->watch(self, wire_->socket.get(), EPOLLIN | EPOLLRDHUP) ||
      (wire_->own_event && !loop_->watch(self, wire_->own_event.get(), EPOLLIN | EPOLLET))) {
    return end(Error(errc::limit_exceeded, "cannot watch the connection: out of memory or epoll watches"));
  }
  handler_->on_open();
  outbox_.open(wire_);
  loop_->keep_busy(self);
}

void Link::end(const Error& why) {
  if (std::exchange(is_ended_, true)) return;
  const auto self = shared_from_this();
  outbox_.end();
  loop_->clear_timer(*this);
  if (const auto maker = std::exchange(maker_, nullptr)) maker->on_stop();
  if (wire_ != nullptr) {
    loop_->forget(wire_->socket.get());
    if (wire_->own_event) loop_->forget(wire_->own_event.get());
    // Notify the remote side now, because a sending thread may keep the channel open a little longer.
    ::shutdown(wire_->socket.get(), SHUT_RDWR);
    reader_.reset();
    wire_.reset();
  }
  if (const auto handler = std::exchange(handler_, nullptr)) handler->on_end(why);
  if (after_end_) std::exchange(after_end_, {})();
}

void Link::on_event(int descriptor, std::uint32_t events) {
  if (descriptor == wire_->socket.get()) {
    std::array<std::byte, 4096> wakeups;
    const ssize_t size = ::recv(descriptor, wakeups.data(), wakeups.size(), MSG_DONTWAIT);
    if (size == 0 || (events & (EPOLLRDHUP | EPOLLHUP | EPOLLERR)) != 0) return lose_other_side();
  }
  wake_up();
}

bool Link::take_turn() {
  if (is_ended_) return false;
  const bool has_read = read();
  if (is_ended_) return true;
  const bool has_written = outbox_.unsent_bytes() != 0 && outbox_.flush();
  return has_read || has_written;
}

bool Link::fall_asleep() {
  // A paused reader is woken by `resume_reading`, not by new data.
  if (is_ended_ || is_alone_ || (is_paused_.load() && !is_closing_)) return true;
  return reader_->ring().sleep();
}

void Link::hear_news() {
  if (is_ended_) return;
  const unsigned news = outbox_.take_news();
  if (news & Outbox::failed) return end(outbox_.failure());
  if (news & Outbox::everything_sent) return end(errc::closed);
  if ((news & Outbox::writable) && !is_closing_) handler_->on_writable();
}

bool Link::read() {
  const std::uint64_t before = reader_->bytes_count();
  Result<std::optional<SharedBytes>> frame = std::optional<SharedBytes>();
  bool has_burst = false;
  bool is_drained = false;
  while (is_closing_ || !is_paused_.load()) {
    frame = reader_->next(frame_bytes_max_.load(std::memory_order_relaxed));
    if (reader_->take_writer_waits()) wire_->wake_other();
    is_drained = frame && !*frame;
    if (!frame || is_drained) break;
    if (!drops_frames_.load(std::memory_order_relaxed)) {
      if (!std::exchange(has_burst, true)) handler_->on_burst_begin();
      handler_->on_frame(std::move(**frame));
    }
    if (reader_->bytes_count() - before > turn_bytes_max) break;
  }
  if (has_burst) handler_->on_burst_end();
  if (!frame) end(frame.error());
  if (is_drained && is_alone_) end_after_other_side();
  return is_ended_ || reader_->bytes_count() != before;
}

void Link::lose_other_side() {
  loop_->silence(wire_->socket.get());
  const auto was_closed = reader_->ring().freeze();
  if (!was_closed) return end(ring_index_error());
  is_alone_ = true;
  was_closed_ = *was_closed;
  // Deliver the remaining frames first. If reading is paused, report an unexpected disconnect immediately.
  if (!was_closed_ && is_paused_.load()) return end_after_other_side();
  wake_up();
}

void Link::end_after_other_side() {
  if (is_closing_ || (was_closed_ && !reader_->is_inside_frame())) return end(errc::closed);
  end(Error(errc::unreachable, "the other process exited or dropped the connection"));
}

}  // namespace peerq::shm
