#pragma once
// A connection that records how a transport groups its frames into bursts.

#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "integration/support/recorder.hpp"
#include "peerq/port/transport.hpp"
#include "support/eventually.hpp"

namespace peerq::test {

/// Records its frames as text, each burst in brackets, and the end as a full stop. The frame "p" pauses
/// reading, and "x" cancels the connection.
class BurstTrace final : public port::ConnectionHandler {
 public:
  void dial(port::Transport& transport, const std::string& address) {
    const std::lock_guard lock(mutex_);
    connection_ = transport.dial(address, {}, {std::shared_ptr<void>(), this});
  }
  void allow_frames(std::size_t bytes) { connection_->allow_frames(bytes); }
  void resume() { connection_->resume_reading(); }
  bool becomes(std::string_view expected) {
    return eventually([&] {
      const std::lock_guard lock(mutex_);
      return text_ == expected;
    });
  }

  void on_open() override {}
  void on_burst_begin() override { add("["); }
  void on_frame(SharedBytes frame) override {
    const std::string_view text = as_text(frame.bytes());
    add(text);
    if (text == "p") connection_->pause_reading();
    if (text == "x") connection_->cancel();
  }
  void on_burst_end() override { add("]"); }
  void on_end(const Error&) override { add("."); }

 private:
  void add(std::string_view text) {
    const std::lock_guard lock(mutex_);
    text_ += text;
  }

  std::mutex mutex_;
  std::shared_ptr<port::Connection> connection_;
  std::string text_;
};

/// A connection from `sender` to `trace`, which outlives the transport.
struct TracedConnection {
  TracedConnection(std::shared_ptr<port::Transport> made, const std::string& address)
      : transport(std::move(made)), host(*transport, address) {
    trace.dial(*transport, host.address());
    sender = host.accepted(0).connection;
  }
  /// Sends the texts as frames, with one call.
  Result<void> send_all(const std::vector<std::string>& texts) const {
    std::vector<std::vector<SharedBytes>> frames;
    frames.reserve(texts.size());
    for (const std::string& text : texts) frames.push_back({SharedBytes::copy(as_bytes(text))});
    return sender->send_all(frames);
  }

  BurstTrace trace;
  const std::shared_ptr<port::Transport> transport;
  RecordingHost host;
  std::shared_ptr<port::Connection> sender;
};

}  // namespace peerq::test
