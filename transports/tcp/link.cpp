#include "link.hpp"

#include <fmt/format.h>
#include <poll.h>

#include <cstdint>
#include <limits>
#include <new>
#include <utility>

#include "os/patience.hpp"
#include "peerq/base/assert.hpp"
#include "peerq/port/framing.hpp"

namespace peerq::tcp {

namespace {

/// A connection yields to the others after this many reads or writes.
constexpr int operations_per_turn = 16;

/// The extra time for input that arrived before the deadline, but that a busy loop has not read yet.
constexpr auto deadline_extension = std::chrono::milliseconds(500);

bool has_hung_up(int socket) noexcept {
  pollfd wanted{.fd = socket, .events = POLLRDHUP, .revents = 0};
  return ::poll(&wanted, 1, 0) == 1;
}

Error closed_in_handshake() {
  return {errc::unreachable, "the other side closed the connection during the TLS handshake"};
}

Result<void> check_frame(std::span<const SharedBytes> parts) {
  const std::size_t size = port::size_of(parts);
  if (size == 0) return Error(errc::invalid_argument, "cannot send an empty frame");
  if (size > std::numeric_limits<std::uint32_t>::max())
    return Error(errc::invalid_argument, "cannot send a frame of 4 GiB or more");
  return {};
}

}  // namespace

Link::Link(std::shared_ptr<Loop> loop, Options options)
    : loop_(std::move(loop)),
      options_(std::move(options)),
      queue_(options_.limits),
      frame_bytes_max_(options_.limits.frame_bytes_max),
      socket_(loop_->context()),
      splitter_(options_.limits.frame_bytes_max),
      deadline_(loop_->context()) {}

std::shared_ptr<port::Connection> Link::user_handle() {
  return {this, [self = shared_from_this()](port::Connection*) { self->cancel(); }};
}

// The loop keeps a link alive until it ends. A task that runs after that does nothing.
void Link::post(Turn turn) {
  loop_->post([weak = weak_from_this(), turn] {
    if (const auto self = weak.lock()) (self.get()->*turn)();
  });
}

Result<void> Link::send(std::span<const SharedBytes> parts) {
  if (auto valid = check_frame(parts); !valid) return valid;
  return perform(queue_.push(parts));
}

Result<void> Link::send_all(std::span<const std::vector<SharedBytes>> frames) {
  if (frames.empty()) return {};
  for (const auto& parts : frames) {
    if (auto valid = check_frame(parts); !valid) return valid;
  }
  return perform(queue_.push_all(frames));
}

Result<void> Link::perform(SendQueue::Action action) {
  switch (action) {
    case SendQueue::Action::none: break;
    case SendQueue::Action::write_now: write_directly(); break;
    case SendQueue::Action::write_on_loop: post(&Link::write_turn); break;
    case SendQueue::Action::refuse: return errc::closed;
    case SendQueue::Action::overflow: post(&Link::drop_slow_reader); return errc::slow_consumer;
  }
  return {};
}

void Link::write_directly() {
  try {
    // If the write fails, the loop's next attempt gets the same error.
    if (queue_.end_direct_write(stream_->write(queue_.outgoing()))) post(&Link::write_turn);
  } catch (const std::bad_alloc&) {
    cancel();  // it is unknown how much was written, so the stream cannot continue
    throw;
  }
}

std::optional<port::ConnectionProgress> Link::progress() const noexcept {
  auto progress = socket_state_.progress();
  if (progress) progress->pending_bytes += unsent_bytes();
  return progress;
}

void Link::resume_reading() {
  is_paused_.store(false);
  post(&Link::resume_turn);
}

void Link::close() {
  if (queue_.close()) post(&Link::close_turn);
}

void Link::cancel() {
  if (!is_cancelled_.exchange(true)) post(&Link::cancel_turn);
}

/// `end` would block the loop until a running step returns, so `finish_step` ends the link in that case.
void Link::cancel_turn() {
  if (!is_step_running_) end(errc::closed);
}

void Link::wait(Socket::wait_type readiness, Turn turn) {
  // The error is ignored, because the next read or write reports it.
  socket_.async_wait(readiness, [self = shared_from_this(), turn](const boost::system::error_code&) {
    if (!self->has_ended_) (self.get()->*turn)();
  });
}

void Link::set_deadline(Duration time) {
  if (time == Duration::zero()) return;
  deadline_.expires_after(time);
  deadline_.async_wait([self = shared_from_this()](const boost::system::error_code& error) {
    if (!error && self->deadline_.expiry() <= std::chrono::steady_clock::now()) self->on_deadline();
  });
}

/// The kernel has measured the round trip while it connected.
void Link::set_handshake_deadline(Duration on_fast_network) {
  if (on_fast_network == Duration::zero()) return;
  const auto round_trip = progress().value_or(port::ConnectionProgress()).round_trip;
  set_deadline(os::give_up_time(on_fast_network, round_trip, os::unauthenticated_time_max));
}

/// Moves the expiry, because cancelling would not stop a handler that is already queued.
void Link::clear_deadline() { deadline_.expires_at(std::chrono::steady_clock::time_point::max()); }

void Link::on_deadline() {
  if (has_closed_) return end(errc::closed);
  if (write_error_.code != errc::ok) return fail(write_error_);
  // Input is waiting, so the delay is ours, as in a burst of connections. Extend the deadline.
  boost::system::error_code ignored;
  if (is_step_queued_ || socket_.available(ignored) != 0) return set_deadline(deadline_extension);
  fail({errc::timeout, fmt::format("{} in time", timeout_text_)});
}

void Link::begin(Socket socket, std::unique_ptr<Stream> stream) {
  PEERQ_ASSERT(stream_ == nullptr);
  cancel_connect_ = {};
  socket_ = std::move(socket);
  close_on_fork_ = os::CloseOnFork(socket_.native_handle());
  socket_state_.attach(socket_.native_handle());
  stream_ = std::move(stream);
  if (options_.first_byte_time != Duration::zero()) timeout_text_ = "no data arrived";
  if (!has_closed_)
    set_handshake_deadline(options_.is_dialled ? options_.handshake_time : options_.first_byte_time);
  if (stream_->has_costly_handshake() && !options_.is_dialled)
    return wait(Socket::wait_read, &Link::continue_handshake);
  handshake();
}

void Link::handshake() {
  using Stage = HandshakeQueue::Stage;
  if (has_ended_) return;
  if (!stream_->has_costly_handshake()) return after_step(stream_->handshake());
  is_step_queued_ = true;
  const Stage first = options_.is_dialled ? Stage::dialled : Stage::accepted;
  loop_->handshakes().add(weak_from_this(), has_started_handshake_ ? Stage::started : first);
}

/// Either side may give up while a handshake is queued. A peer that still began all such handshakes would
/// fall further behind with each retry.
bool Link::prepare_step() {
  if (has_ended_ || is_cancelled_.load()) return false;
  if (!std::exchange(has_started_handshake_, true) && has_hung_up(socket_.native_handle())) {
    // What a server has sent may explain why it closed the connection.
    boost::system::error_code ignored;
    if (!options_.is_dialled || socket_.available(ignored) == 0) fail(closed_in_handshake());
  }
  is_step_running_ = !has_ended_;
  return is_step_running_;
}

void Link::finish_step() {
  is_step_queued_ = false;
  is_step_running_ = false;
  if (is_cancelled_.load()) end(errc::closed);
  if (!has_ended_) after_step(step_result_);
}

void Link::after_step(const IoResult& step) {
  switch (step.state) {
    case IoResult::State::done: return opened();
    case IoResult::State::wants_read: return wait(Socket::wait_read, &Link::continue_handshake);
    case IoResult::State::wants_write: return wait(Socket::wait_write, &Link::handshake);
    case IoResult::State::ended: return fail(closed_in_handshake());
    case IoResult::State::failed: return fail(step.why);
  }
}

void Link::continue_handshake() {
  note_first_byte();
  handshake();
}

void Link::note_first_byte() {
  timeout_text_ = "no TLS handshake";
  if (!std::exchange(has_read_, true) && !has_closed_ && !options_.is_dialled)
    set_handshake_deadline(options_.handshake_time);
}

void Link::opened() {
  peer_ = stream_->identity();
  peer_.address = options_.address;
  has_opened_ = true;
  // An accepted connection keeps its deadline until the first byte arrives.
  if (!has_closed_ && (has_read_ || options_.first_byte_time == Duration::zero())) clear_deadline();
  queue_.open();
  handler_->on_open();
  is_reading_ = true;
  write_turn();
  if (has_ended_) return;
  if (stream_->has_buffered_input()) return read_turn();
  wait(Socket::wait_read, &Link::read_turn);
}

void Link::read_turn() {
  if (has_ended_) return;
  PEERQ_ASSERT(has_opened_);
  is_reading_ = true;
  for (int turn = 0; turn != operations_per_turn; ++turn) {
    if (!has_closed_ && !deliver()) return;
    IoResult step = stream_->read(splitter_.room());
    switch (step.state) {
      case IoResult::State::done: break;
      case IoResult::State::wants_read: return wait(Socket::wait_read, &Link::read_turn);
      case IoResult::State::wants_write: return wait(Socket::wait_write, &Link::read_turn);
      case IoResult::State::ended: return stream_ended();
      case IoResult::State::failed: return fail(step.why);
    }
    if (has_closed_) continue;  // input after `close` is discarded
    if (!std::exchange(has_read_, true)) clear_deadline();
    splitter_.filled(step.count);
    has_new_bytes_ = true;
    received_bytes_.fetch_add(step.count, std::memory_order_relaxed);
  }
  post(&Link::read_turn);
}

/// Passes the complete frames to the handler as one burst, and returns whether to continue reading.
bool Link::deliver() {
  Result<std::optional<SharedBytes>> frame = std::optional<SharedBytes>();
  bool has_burst = false;
  bool is_stopped = false;
  for (;;) {
    is_stopped = is_cancelled_.load() || is_paused_.load();
    if (is_stopped) break;
    splitter_.allow_frames(frame_bytes_max_.load());
    frame = splitter_.next();
    if (!frame || !*frame) break;
    if (!std::exchange(has_burst, true)) handler_->on_burst_begin();
    handler_->on_frame(std::move(**frame));
  }
  if (has_burst) handler_->on_burst_end();
  if (is_stopped) {
    is_reading_ = false;
    return false;
  }
  if (!frame) {
    fail(frame.error());
    return false;
  }
  if (std::exchange(has_new_bytes_, false) && splitter_.is_inside_frame()) handler_->on_partial_frame();
  return true;
}

void Link::stream_ended() {
  if (write_error_.code != errc::ok) return fail(write_error_);
  if (splitter_.is_inside_frame())
    return fail({errc::unreachable, "the connection was cut off in the middle of a frame"});
  fail({errc::closed, "the other side closed the connection"});
}

void Link::resume_turn() {
  if (has_opened_ && !has_ended_ && !is_reading_) read_turn();
}

void Link::write_turn() {
  for (int turn = 0; turn != operations_per_turn; ++turn) {
    if (has_ended_) return;
    IoResult step = stream_->write(queue_.outgoing());
    if (step.state == IoResult::State::failed) {
      write_error_ = std::move(step.why);
      return write_failed();
    }
    const SendQueue::Progress progress = queue_.end_loop_write(step);
    if (progress.is_writable_again && !progress.is_closing && !is_cancelled_.load()) handler_->on_writable();
    if (progress.is_idle && progress.is_closing) finish();
    if (progress.is_idle) return;
    if (step.state == IoResult::State::wants_write) return wait(Socket::wait_write, &Link::write_turn);
  }
  post(&Link::write_turn);
}

/// Reads the remaining input first, because it may explain why the remote side disconnected.
void Link::write_failed() {
  timeout_text_ = "";
  if (is_reading_) return set_deadline(std::chrono::seconds(1));
  fail(write_error_);
}

void Link::close_turn() {
  if (has_ended_) return;
  has_closed_ = true;
  set_deadline(options_.closing_time);
  if (!has_opened_) return;
  if (queue_.try_become_writer()) write_turn();
  if (!is_reading_) read_turn();
}

/// Shuts down the sending direction, once all frames have been written after `close`.
void Link::finish() {
  if (!has_ended_ && stream_->finish().state == IoResult::State::wants_write)
    wait(Socket::wait_write, &Link::finish);
}

void Link::end(Error why) {
  PEERQ_ASSERT(loop_->runs_caller());
  if (std::exchange(has_ended_, true)) return;
  // Errors after a local close are not reported.
  if (has_closed_ && has_opened_) why = errc::closed;
  deadline_.cancel();
  if (cancel_connect_) std::exchange(cancel_connect_, {})();
  if (stream_) stream_->stop_writes();
  boost::system::error_code ignored;
  socket_state_.detach(!has_closed_ || is_cancelled_.load());
  close_on_fork_ = {};
  socket_.close(ignored);
  const auto dropped = queue_.discard();
  slot_.reset();
  if (handler_) handler_->on_end(why);
  handler_.reset();
  loop_->remove(this);
}

void Link::fail(const Error& why) {
  const std::string_view cause = why.detail.empty() ? text_of(why.code) : why.detail;
  end({why.code, fmt::format("{}: {}", options_.address, cause)});
}

}  // namespace peerq::tcp
