#include "remote/dial_handler.hpp"

#include <string>
#include <utility>
#include <variant>

#include "remote/forwarding.hpp"

namespace peerq::remote {

DialHandler::DialHandler(std::weak_ptr<DialListener> listener, Config config,
                         const port::ProtocolCodec& protocol, port::Entropy& entropy)
    : listener_(std::move(listener)),
      config_(std::move(config)),
      protocol_(protocol),
      decoder_(protocol.make_decoder()) {
  handshake_.hello = config_.hello;
  handshake_.hello.features |= features_of_releases;
  entropy.fill(handshake_.hello.nonce);
}

void DialHandler::on_open() {
  const auto listener = listener_.lock();
  if (listener == nullptr) return;
  listener->on_open(config_.link);
  listener->send_on(config_.link, protocol_.encode(handshake_.hello));
}

void DialHandler::on_frame(SharedBytes frame) {
  const auto listener = listener_.lock();
  if (listener == nullptr) return;
  auto decoded = config_.accepts_peer_frames ? decoder_->decode_from_peer(std::move(frame))
                                             : decoder_->decode(std::move(frame));
  const Error error = decoded ? handle(*listener, *decoded->message) : std::move(decoded).error();
  decoder_->release();
  if (error.code != errc::ok) listener->on_end(config_.link, error);
}

void DialHandler::on_burst_begin() {
  if (const auto listener = listener_.lock()) listener->on_burst_begin(config_.link);
}

void DialHandler::on_burst_end() {
  if (const auto listener = listener_.lock()) listener->on_burst_end(config_.link);
}

void DialHandler::on_writable() {
  if (const auto listener = listener_.lock()) listener->on_writable();
}

void DialHandler::on_end(const Error& why) {
  if (const auto listener = listener_.lock()) listener->on_end(config_.link, why);
}

Error DialHandler::handle(DialListener& listener, port::ProtocolMessage& message) {
  if (const auto* greeting = std::get_if<port::Greeting>(&message)) return log_in(listener, *greeting);
  if (auto* welcome = std::get_if<port::Welcome>(&message)) return check_welcome(listener, *welcome);
  if (auto* refusal = std::get_if<port::Refusal>(&message)) {
    listener.on_refusal(config_.link);
    return std::move(refusal->error);
  }
  Error error = listener.on_message(config_.link, message);
  if (const auto* ping = std::get_if<port::Ping>(&message); ping != nullptr && error.code == errc::ok)
    listener.send_on(config_.link,
                     protocol_.encode(port::Pong{.number = ping->number, .now = config_.clock->steady()}));
  return error;
}

Error DialHandler::log_in(DialListener& listener, const port::Greeting& greeting) {
  if (greeting.version < port::protocol_version_min || greeting.version > port::protocol_version_max) {
    return {errc::version_mismatch,
            "the server speaks protocol version " + std::to_string(greeting.version) +
                ", but this peerq supports " + std::to_string(port::protocol_version_min) + " to " +
                std::to_string(port::protocol_version_max) + "; upgrade the older side"};
  }
  if ((greeting.features & feature_last_release) == 0) return older_release_error("the server");
  handshake_.greeting = greeting;
  const auto connection = listener.connection_of(config_.link);
  if (connection == nullptr) return {};
  if (Error error = listener.on_greeting(config_.link, greeting); error.code != errc::ok) return error;
  auto login = config_.identification->login(handshake_, connection->peer());
  if (!login) return std::move(login).error();
  login_sent_at_ = config_.clock->steady();
  connection->allow_frames(config_.frame_bytes_max);
  listener.send_on(config_.link, protocol_.encode(std::move(*login)));
  return {};
}

Error DialHandler::check_welcome(DialListener& listener, port::Welcome& welcome) {
  const auto connection = listener.connection_of(config_.link);
  if (connection == nullptr) return {};
  Error error = config_.identification->check(handshake_, connection->peer(), welcome);
  if (error.code == errc::ok) listener.on_welcome(config_.link, welcome, login_sent_at_);
  return error;
}

}  // namespace peerq::remote
