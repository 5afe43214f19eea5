#include "testkit/sim_socket.hpp"

#include <algorithm>
#include <utility>

#include "peerq/port/framing.hpp"

namespace peerq::testkit {

namespace {

/// So much of what was sent may still be delivered after the socket was closed, even after a cut.
constexpr std::size_t send_buffer_bytes = 64 * 1024;
/// The sender stops when the receiver has so much unread.
constexpr std::size_t receive_buffer_bytes = 1024 * 1024;
constexpr auto socket_closing_time = std::chrono::seconds(5);
/// An attempt to connect that gets no answer is repeated after this time, as the TCP transport does.
constexpr auto connect_retry = std::chrono::milliseconds(750);
/// From the arrival of a packet until the process reads it.
constexpr Duration wake_up_delay{Microseconds(1), Microseconds(30)};

/// On a link with a rate, connections take turns with pieces of this size. Large pieces save events, but a
/// slow link must show its progress several times a second, as it does with real packets.
std::size_t segment_bytes(std::uint64_t bytes_per_second) {
  return std::clamp<std::size_t>(bytes_per_second / 3, 1, 16'384);
}

SharedBytes concatenated(std::span<const SharedBytes> parts) {
  auto [frame, room] = SharedBytes::allocate(port::size_of(parts));
  auto at = room.begin();
  for (const SharedBytes& part : parts) at = std::copy(part.bytes().begin(), part.bytes().end(), at);
  return std::move(frame);
}

}  // namespace

std::shared_ptr<port::Connection> SimSocket::handle() {
  return {this,
          [self = shared_from_this()](port::Connection*) mutable { std::exchange(self, {})->cancel(); }};
}

void SimSocket::connect(std::shared_ptr<port::ConnectionHandler> handler, const port::DialOptions& options) {
  handler_ = std::move(handler);
  if (end_) return;
  network_.scheduler_.after(options.timeout, [weak = weak_from_this()] {
    const auto self = weak.lock();
    if (self != nullptr && !self->is_open_ && self->incoming_.empty()) self->abort(errc::timeout);
  });
  push(Packet::Kind::connect);
}

// Sending.

Result<void> SimSocket::send(std::span<const SharedBytes> parts) {
  if (end_ || is_closing_) return errc::closed;
  SharedBytes frame = concatenated(parts);
  if (frame.empty()) return errc::invalid_argument;
  if (unsent_bytes_ + frame.size() > limits_.unsent_bytes_max) {
    abort(errc::slow_consumer);
    return errc::slow_consumer;
  }
  unsent_bytes_ += frame.size();
  progress_.pending_bytes += frame.size();
  outgoing_.push_back({Packet::Kind::frame, std::move(frame)});
  transmit();
  owes_writable_ = owes_writable_ || unsent_bytes_ > limits_.unsent_bytes_low;
  if (network_.scheduler_.once_in(network_.links_.breaks)) abort(errc::unreachable);
  return {};
}

std::optional<port::ConnectionProgress> SimSocket::progress() const noexcept {
  if (end_ || other_.expired()) return std::nullopt;
  return progress_;
}

void SimSocket::push(Packet::Kind kind) {
  outgoing_.push_back({kind});
  transmit();
}

void SimSocket::resume() {
  is_blocked_ = false;
  transmit();
}

void SimSocket::transmit() {
  while (may_transmit()) transmit_segment();
  if (owes_writable_ && unsent_bytes_ <= limits_.unsent_bytes_low) notify();
  if (is_closing_ && outgoing_.empty()) end(errc::closed);
}

bool SimSocket::may_transmit() {
  if (is_blocked_ || outgoing_.empty()) return false;
  if (network_.is_broken(from_, to_)) {
    is_blocked_ = true;
    network_.stalled_.push_back(shared_from_this());
    return false;
  }
  if (outgoing_.front().kind != Packet::Kind::frame || end_) return true;
  const auto other = other_.lock();
  return is_open_ && (other == nullptr || other->end_ || other->unread_bytes_ < receive_buffer_bytes);
}

void SimSocket::transmit_segment() {
  SimScheduler& scheduler = network_.scheduler_;
  const std::size_t left = outgoing_.front().frame.size() - offset_;
  const std::uint64_t rate = network_.rate(from_, to_);
  const bool is_limited = rate != 0;
  const std::size_t bytes = is_limited ? std::min(left, segment_bytes(rate)) : left;
  const SteadyTime sent = is_limited ? network_.occupy(from_, to_, bytes) : scheduler.now();
  if (is_limited) {
    is_blocked_ = true;
    scheduler.at(sent, [self = shared_from_this()] { self->resume(); });
  }
  unsent_bytes_ -= bytes;
  offset_ += bytes;
  std::optional<Packet> whole;
  if (bytes == left) {
    whole = std::move(outgoing_.front());
    outgoing_.pop_front();
    offset_ = 0;
  }
  const auto delay = scheduler.draw(network_.links_.delay);
  progress_.round_trip = std::chrono::duration_cast<Microseconds>(2 * delay);
  last_arrival_ = std::max(last_arrival_, sent + delay);
  scheduler.at(last_arrival_, [self = shared_from_this(), bytes, whole = std::move(whole)]() mutable {
    self->arrive(bytes, std::move(whole));
  });
}

/// A segment of this socket reaches the other host; `packet` if it was the last one of that.
void SimSocket::arrive(std::size_t bytes, std::optional<Packet> packet) {
  SimNetwork::Host& host = network_.hosts_[to_];
  if (packet && packet->kind == Packet::Kind::connect) return reach_listener();
  if (!host.has_power) return;
  host.received_bytes += bytes;
  const auto other = other_.lock();
  if (other == nullptr || other->end_) {
    // The host resets a connection that it does not know. A socket that has ended is sending its own reset.
    const bool is_unknown =
        other == nullptr || (other->outgoing_.empty() && other->last_arrival_ < network_.scheduler_.now());
    if (!is_unknown || end_ || network_.is_broken(to_, from_)) return;
    incoming_.push_back({Packet::Kind::reset});
    return notify();
  }
  progress_.acknowledged_bytes += bytes;
  progress_.pending_bytes -= bytes;
  other->received_bytes_ += bytes;
  other->has_partial_frame_ = !packet;
  if (!packet) return other->notify();
  other->unread_bytes_ += packet->frame.size();
  other->incoming_.push_back(std::move(*packet));
  other->notify();
}

void SimSocket::reach_listener() {
  if (end_) return;
  const auto server = network_.hosts_[to_].transport.lock();
  const auto port = server == nullptr || server->is_dead_ ? nullptr : server->port_.lock();
  if (port == nullptr) {
    if (network_.hosts_[to_].has_power && !network_.is_broken(to_, from_)) return end(errc::unreachable);
    return network_.scheduler_.after(connect_retry, [self = shared_from_this()] {
      self->outgoing_.push_front({Packet::Kind::connect});
      self->transmit();
    });
  }
  const auto other = server->add_socket(from_, port->limits);
  ++network_.accepted_connections_;
  other_ = other;
  other->other_ = weak_from_this();
  peer_ = server->certificate_;
  other->peer_ = process_->certificate_;
  other->incoming_.push_back({Packet::Kind::connect});
  other->notify();
}

// Ending.

void SimSocket::close() {
  if (end_ || is_closing_) return;
  is_closing_ = true;
  network_.scheduler_.after(socket_closing_time, [weak = weak_from_this()] {
    if (const auto self = weak.lock()) self->cancel();
  });
  push(Packet::Kind::close);
  notify();
}

void SimSocket::abort(errc why) {
  if (end_) return;
  end(why);
  std::size_t room = network_.scheduler_.once_in(2) ? send_buffer_bytes : 0;
  const auto lost = std::find_if(outgoing_.begin(), outgoing_.end(), [&](const Packet& packet) {
    if (!is_open_ || packet.frame.size() > room) return true;
    room -= packet.frame.size();
    return false;
  });
  outgoing_.erase(lost, outgoing_.end());
  if (outgoing_.empty()) offset_ = 0;
  if (!other_.expired()) push(Packet::Kind::reset);
}

void SimSocket::vanish() {
  end(errc::closed);
  outgoing_.clear();
}

void SimSocket::end(errc why) {
  if (end_) return;
  end_ = why;
  incoming_.clear();
  unread_bytes_ = 0;
  notify();
}

void SimSocket::detach() {
  const auto self = shared_from_this();
  std::erase(std::exchange(process_, nullptr)->sockets_, self);
  if (const auto handler = std::exchange(handler_, nullptr)) handler->on_end(Error(*end_));
}

// Receiving.

bool SimSocket::process_runs() const noexcept {
  return process_ != nullptr && !process_->is_frozen_ && !process_->is_dead_;
}

void SimSocket::resume_reading() {
  is_reading_ = true;
  notify();
}

void SimSocket::notify() {
  if (!process_runs() || std::exchange(is_notified_, true)) return;
  network_.scheduler_.after(network_.scheduler_.draw(wake_up_delay),
                            [self = shared_from_this()] { self->call_handler(); });
}

void SimSocket::call_handler() {
  while (process_runs() && !incoming_.empty() && (is_reading_ || is_closing_)) {
    Packet packet = std::move(incoming_.front());
    incoming_.pop_front();
    unread_bytes_ -= packet.frame.size();
    read(std::move(packet));
  }
  const bool reads = process_runs() && is_reading_ && !is_closing_ && !end_;
  if (reads && std::exchange(has_partial_frame_, false)) handler_->on_partial_frame();
  if (const auto other = other_.lock()) other->transmit();
  is_notified_ = false;
  if (!process_runs()) return;
  if (end_) return detach();
  if (!owes_writable_ || unsent_bytes_ > limits_.unsent_bytes_low) return;
  owes_writable_ = false;
  handler_->on_writable();
}

void SimSocket::read(Packet packet) {
  switch (packet.kind) {
    case Packet::Kind::connect: return accept();
    case Packet::Kind::accept:
      is_open_ = true;
      handler_->on_open();
      return transmit();
    case Packet::Kind::frame:
      if (is_closing_) return;
      if (packet.frame.size() > limits_.frame_bytes_max) return abort(errc::frame_too_large);
      return handler_->on_frame(std::move(packet.frame));
    case Packet::Kind::close: return vanish();
    case Packet::Kind::reset: end(errc::unreachable); return outgoing_.clear();
  }
}

void SimSocket::accept() {
  const auto port = process_->port_.lock();
  if (port == nullptr) return abort(errc::closed);
  handler_ = port->acceptor(handle());
  if (handler_ == nullptr || end_) return abort(errc::closed);
  is_open_ = true;
  outgoing_.push_front({Packet::Kind::accept});
  transmit();
  handler_->on_open();
}

}  // namespace peerq::testkit
