#include "link.hpp"

#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <utility>

#include "os/descriptors.hpp"
#include "peerq/base/assert.hpp"

namespace peerq::shm {

namespace {

/// The timeout that `Connection::close` documents.
constexpr auto close_timeout = std::chrono::seconds(5);
/// The pages of a ring are released after it has been nearly unused for this long.
constexpr auto trim_period = std::chrono::seconds(1);
/// A connection yields to the others after it has read this much.
constexpr std::uint64_t turn_bytes_max = 1024 * 1024;

Error watch_failure() {
  return {errc::limit_exceeded, "cannot watch the connection: out of memory or epoll watches"};
}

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

void Link::read_while(const std::atomic<std::uint32_t>& word, std::uint32_t old,
                      std::chrono::milliseconds time) {
  Holder expected = Holder::none;
  if (!holder_.compare_exchange_strong(expected, Holder::caller)) return;
  bool is_idle = false;
  try {
    is_idle = !open_caller_epoll() || read_as_caller(word, old, Clock::now() + time);
  } catch (...) {
    read_error_ = errc::closed;  // as after an exception in the loop
  }
  expected = Holder::caller;
  if (is_idle && holder_.compare_exchange_strong(expected, Holder::none)) return;
  holder_.store(Holder::loop);
  holder_.notify_one();
  request_turn();
}

/// Returns false if it cannot be opened. An event wakes the exclusive instances in the order in which they
/// were added, up to the first that has a waiting thread. So the loop's is added again, behind this one.
bool Link::open_caller_epoll() {
  if (caller_epoll_) return true;
  constexpr std::uint32_t events = EPOLLIN | EPOLLET | EPOLLEXCLUSIVE;
  const int watched = channel_->local_event.number();
  os::reserve_standard_descriptors();
  os::Descriptor opened(::epoll_create1(EPOLL_CLOEXEC));
  epoll_event event{events, {}};
  if (!opened || ::epoll_ctl(opened.number(), EPOLL_CTL_ADD, watched, &event) != 0) return false;
  caller_epoll_ = std::move(opened);
  loop_->post([self = shared_from_this(), watched] {
    self->reclaim();
    if (self->is_ended_) return;
    self->loop_->unwatch(watched);
    if (!self->loop_->watch(self, watched, events)) return self->end(watch_failure());
    self->wake_up();
  });
  return true;
}

/// Returns whether the link is idle again. If not, the loop must poll it, since it may have missed an event.
bool Link::read_as_caller(const std::atomic<std::uint32_t>& word, std::uint32_t old,
                          Clock::time_point until) {
  while (word.load() == old && holder_.load() == Holder::caller) {
    const auto left = std::chrono::ceil<std::chrono::milliseconds>(until - Clock::now());
    if (left.count() <= 0) break;
    epoll_event ignored{};
    static_cast<void>(::epoll_wait(caller_epoll_.number(), &ignored, 1, static_cast<int>(left.count())));
    Result<bool> is_drained = deliver_frames();
    if (!is_drained) {
      read_error_ = std::move(is_drained).error();
      return false;
    }
    if (!*is_drained || outbox_.unsent_bytes() != 0 || !reader_->ring().sleep()) return false;
  }
  return true;
}

/// Takes the link back for the loop. A caller that has it is woken, and returns it after its current frames.
void Link::reclaim() noexcept {
  for (Holder seen = holder_.load(); seen != Holder::loop; seen = holder_.load()) {
    const Holder next = seen == Holder::none ? Holder::loop : Holder::recalled;
    if (!holder_.compare_exchange_strong(seen, next) || next == Holder::loop) continue;
    const std::uint64_t one = 1;
    static_cast<void>(::write(channel_->local_event.number(), &one, sizeof one));
    holder_.wait(Holder::recalled);
  }
}

void Link::request_turn() {
  loop_->post([self = shared_from_this()] {
    self->reclaim();
    self->handle_outbox_events();
    if (self->channel_ != nullptr) self->wake_up();
  });
}

void Link::wake_up() {
  reader_->ring().wake();
  loop_->mark_busy(shared_from_this());
}

void Link::begin_closing() {
  reclaim();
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
    return end(watch_failure());
  }
  handler_->on_open();
  outbox_.open(channel_);
  loop_->mark_busy(self);
}

void Link::end(const Error& why) {
  reclaim();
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
    caller_epoll_ = os::Descriptor();
    channel_.reset();
  }
  if (cleanup_) std::exchange(cleanup_, {})();  // before the handler, which may throw
  if (const auto handler = std::exchange(handler_, nullptr)) handler->on_end(why);
}

void Link::on_event(int descriptor, std::uint32_t events) {
  PEERQ_ASSERT(channel_ != nullptr);
  reclaim();
  if (descriptor == channel_->socket.number()) {
    std::array<std::byte, 4096> wakeups;
    const ssize_t size = ::recv(descriptor, wakeups.data(), wakeups.size(), MSG_DONTWAIT);
    if (size == 0 || (events & (EPOLLRDHUP | EPOLLHUP | EPOLLERR)) != 0) return on_disconnect();
  }
  wake_up();
}

bool Link::poll() {
  PEERQ_ASSERT(holder_.load(std::memory_order_relaxed) == Holder::loop);
  if (is_ended_) return false;
  const bool has_read = read();
  if (is_ended_) return true;
  const bool has_written = outbox_.unsent_bytes() != 0 && outbox_.flush();
  return has_read || has_written;
}

bool Link::try_sleep() {
  // A paused reader is woken by `resume_reading`, not by new data.
  if (is_ended_ || is_disconnected_ || (is_paused_.load() && !is_closing_)) return true;
  if (!reader_->ring().sleep()) return false;
  if (!is_closing_ && channel_->local_event) holder_.store(Holder::none);
  return true;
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
  const Result<bool> is_drained = deliver_frames();
  if (!is_drained) {
    end(is_drained.error());
  } else if (*is_drained && is_disconnected_) {
    end_after_disconnect();
  }
  return is_ended_ || reader_->bytes_count() != before;
}

/// Passes one turn's frames to the handler. Returns whether the ring has no more.
Result<bool> Link::deliver_frames() {
  if (read_error_.code != errc::ok) return read_error_;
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
  if (!frame) return frame.error();
  return is_drained;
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
