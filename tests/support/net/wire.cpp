#include "support/net/wire.hpp"

namespace peerq::test {

/// The client's side of a connection.
class Wire::Mouth final : public port::Connection {
 public:
  Mouth(Wire& wire, std::string address, std::shared_ptr<port::Connection> real)
      : wire_(wire), address_(std::move(address)), real_(std::move(real)) {}

  Result<void> send(std::span<const SharedBytes> parts) override {
    if (wire_.before_send) wire_.before_send(parts);
    if (!wire_.frozen.contains(address_)) return real_->send(parts);
    wire_.waiting_frames_.emplace_back(real_, std::vector(parts.begin(), parts.end()));
    return {};
  }
  std::size_t unsent_bytes() const noexcept override { return real_->unsent_bytes(); }
  void pause_reading() override { real_->pause_reading(); }
  void resume_reading() override { real_->resume_reading(); }
  void allow_frames(std::size_t frame_bytes_max) override { real_->allow_frames(frame_bytes_max); }
  const port::PeerIdentity& peer() const noexcept override { return real_->peer(); }
  void close() override {
    real_->close();
    if (wire_.after_close) wire_.after_close();
  }
  void cancel() override {
    if (wire_.lost_.get() != this && !wire_.frozen.contains(address_)) real_->cancel();
  }

 private:
  Wire& wire_;
  const std::string address_;
  const std::shared_ptr<port::Connection> real_;
};

/// What the client hears on it.
class Wire::Ear final : public port::ConnectionHandler {
 public:
  Ear(Wire& wire, std::string address, std::shared_ptr<port::ConnectionHandler> real)
      : wire_(wire), address_(std::move(address)), real_(std::move(real)) {}

  void on_open() override { real_->on_open(); }
  void on_frame(SharedBytes frame) override {
    if (!wire_.silent.contains(address_)) real_->on_frame(std::move(frame));
  }
  void on_writable() override { real_->on_writable(); }
  void on_end(const Error& why) override { real_->on_end(why); }

 private:
  Wire& wire_;
  const std::string address_;
  const std::shared_ptr<port::ConnectionHandler> real_;
};

std::shared_ptr<port::Connection> Wire::dial(const std::string& address, const port::DialOptions& options,
                                             std::shared_ptr<port::ConnectionHandler> handler) {
  ++dials_;
  newest_handler_ = handler;
  auto ear = std::make_shared<Ear>(*this, address, std::move(handler));
  auto connection = std::make_shared<Mouth>(*this, address, real_->dial(address, options, std::move(ear)));
  newest_ = connection;
  return connection;
}

void Wire::cut() {
  silent.clear();
  if (const auto connection = newest_.lock()) connection->cancel();
}

void Wire::lose() {
  lost_ = newest_.lock();
  if (const auto handler = newest_handler_.lock()) handler->on_end(errc::unreachable);
}

void Wire::notice() {
  if (const auto connection = std::exchange(lost_, nullptr)) connection->cancel();
}

/// The connections stay open, so that their servers get to read everything.
void Wire::thaw() {
  frozen.clear();
  for (auto& [connection, parts] : waiting_frames_) {
    if (!parts.empty()) (void)connection->send(std::exchange(parts, {}));
  }
}

void Wire::say(SharedBytes frame) {
  if (const auto handler = newest_handler_.lock()) handler->on_frame(std::move(frame));
}

}  // namespace peerq::test
