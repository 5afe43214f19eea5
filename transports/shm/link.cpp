#include "link.hpp"

#include <sys/socket.h>

#include <array>
#include <utility>

#include "peerq/base/assert.hpp"

namespace peerq::shm {

namespace {

/// The timeout that `Connection::close` documents.
constexpr auto close_timeout = std::chrono::seconds(5);
/// The pages of a ring are released after it has been nearly unused for this long.
constexpr auto trim_period = std::chrono::seconds(1);
/// A connection yields to the others after it has read this much.
constexpr std::uint64_t turn_bytes_max = 1024 * 1024;

}  // namespace

std::shared_ptr<port::Connection> Link::user_handle() {
  return {this,
          [self = shared_from_this()](port::Connection*) mutable { std::exchange(self, {})->cancel(); }};
}

void Link::resume_reading() {
  is_paused_.store(false);
  request_turn();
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

void Link::request_turn() {
  loop_->post([self = shared_from_this()] {
    self->handle_outbox_events();
    if (self->channel_ != nullptr) self->wake_up();
  });
}

void Link::wake_up() {
  reader_->ring().wake();
  loop_->mark_busy(shared_from_this());
}

void Link::begin_closing() {
  if (is_ended_ || is_closing_) return;
  is_closing_ = true;
  loop_->set_timer(shared_from_this(), Clock::now() + close_timeout);
  // Keep reading and discarding input, because the remote side may not read until it has finished sending.
  if (channel_ != nullptr) wake_up();
}

void Link::open(Channel channel, port::PeerIdentity peer) {
  PEERQ_ASSERT(channel_ == nullptr && !is_ended_);
  connector_ = nullptr;
  peer_ = std::move(peer);
  channel_ = std::make_shared<Channel>(std::move(channel));
  reader_.emplace(channel_->incoming);
  const auto self = shared_from_this();
  if (!loop_->watch(self, channel_->socket.number(), EPOLLIN | EPOLLRDHUP) ||
      (channel_->local_event && !loop_->watch(self, channel_->local_event.number(), EPOLLIN | EPOLLET))) {
    return end(Error(errc::limit_exceeded, "cannot watch the connection: out of memory or epoll watches"));
  }
  handler_->on_open();
  outbox_.open(channel_);
  loop_->mark_busy(self);
}

void Link::end(const Error& why) {
  if (std::exchange(is_ended_, true)) return;
  const auto self = shared_from_this();
  outbox_.end();
  loop_->clear_timer(*this);
  if (const auto connector = std::exchange(connector_, nullptr)) connector->on_stop();
  if (channel_ != nullptr) {
    loop_->unwatch(channel_->socket.number());
    if (channel_->local_event) loop_->unwatch(channel_->local_event.number());
    // Notify the remote side now, because a sending thread may keep the channel open a little longer.
    ::shutdown(channel_->socket.number(), SHUT_RDWR);
    reader_.reset();
    channel_.reset();
  }
  if (cleanup_) std::exchange(cleanup_, {})();  // before the handler, which may throw
  if (const auto handler = std::exchange(handler_, nullptr)) handler->on_end(why);
}

void Link::on_event(int descriptor, std::uint32_t events) {
  PEERQ_ASSERT(channel_ != nullptr);
  if (descriptor == channel_->socket.number()) {
    std::array<std::byte, 4096> wakeups;
    const ssize_t size = ::recv(descriptor, wakeups.data(), wakeups.size(), MSG_DONTWAIT);
    if (size == 0 || (events & (EPOLLRDHUP | EPOLLHUP | EPOLLERR)) != 0) return on_disconnect();
  }
  wake_up();
}

bool Link::poll() {
  if (is_ended_) return false;
  const bool has_read = read();
  if (is_ended_) return true;
  const bool has_written = outbox_.unsent_bytes() != 0 && outbox_.flush();
  return has_read || has_written;
}

bool Link::try_sleep() {
  // A paused reader is woken by `resume_reading`, not by new data.
  if (is_ended_ || is_disconnected_ || (is_paused_.load() && !is_closing_)) return true;
  return reader_->ring().sleep();
}

void Link::handle_outbox_events() {
  if (is_ended_) return;
  const unsigned events = outbox_.take_events();
  if (events & Outbox::failed) return end(outbox_.failure());
  if (events & Outbox::drained) return end(errc::closed);
  if (is_closing_) return;
  if (events & Outbox::needs_trim) loop_->set_timer(shared_from_this(), Clock::now() + trim_period);
  if (events & Outbox::writable) handler_->on_writable();
}

void Link::on_timer() {
  if (is_closing_) return end(errc::closed);
  if (!outbox_.trim()) loop_->set_timer(shared_from_this(), Clock::now() + trim_period);
}

bool Link::read() {
  const std::uint64_t before = reader_->bytes_count();
  Result<std::optional<SharedBytes>> frame = std::optional<SharedBytes>();
  bool has_burst = false;
  bool is_drained = false;
  while (is_closing_ || !is_paused_.load()) {
    frame = reader_->next(frame_bytes_max_.load(std::memory_order_relaxed));
    if (reader_->take_writer_waits()) channel_->wake_remote();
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
  if (is_drained && is_disconnected_) end_after_disconnect();
  return is_ended_ || reader_->bytes_count() != before;
}

void Link::on_disconnect() {
  loop_->mute(channel_->socket.number());
  const auto was_closed = reader_->ring().freeze();
  if (!was_closed) return end(ring_index_error());
  is_disconnected_ = true;
  is_remote_closed_ = *was_closed;
  // Deliver the remaining frames first. If reading is paused, report an unexpected disconnect immediately.
  if (!is_remote_closed_ && is_paused_.load()) return end_after_disconnect();
  wake_up();
}

void Link::end_after_disconnect() {
  if (is_closing_ || (is_remote_closed_ && !reader_->is_inside_frame())) return end(errc::closed);
  end(Error(errc::unreachable, "the other process exited or dropped the connection"));
}

}  // namespace peerq::shm
