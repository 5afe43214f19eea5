#pragma once
// A connection handler that records events and lets a test wait for them.

#include <condition_variable>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "peerq/port/transport.hpp"
#include "support/eventually.hpp"

namespace peerq::test {

class Recorder final : public port::ConnectionHandler {
 public:
  void on_open() override {
    note([this] { is_open_ = true; });
  }
  void on_frame(SharedBytes frame) override {
    note([&] { frames_.emplace_back(as_text(frame.bytes())); });
  }
  void on_end(const Error& why) override {
    note([&] { end_ = why; });
  }

  bool opens() {
    return wait([this] { return is_open_ || end_.has_value(); }) && is_open_;
  }
  /// The frame at this position; empty when none came.
  std::string frame(std::size_t index) {
    wait([&] { return frames_.size() > index || end_.has_value(); });
    const std::lock_guard lock(mutex_);
    return frames_.size() > index ? frames_[index] : std::string();
  }
  /// Why it ended, `ok` when it does not.
  Error end() {
    wait([this] { return end_.has_value(); });
    const std::lock_guard lock(mutex_);
    return end_.value_or(Error());
  }
  bool has_ended() {
    const std::lock_guard lock(mutex_);
    return end_.has_value();
  }

 private:
  template <class Change>
  void note(Change change) {
    const std::lock_guard lock(mutex_);
    change();
    changed_.notify_all();
  }
  template <class Reached>
  bool wait(Reached reached) {
    std::unique_lock lock(mutex_);
    return changed_.wait_for(lock, wait_limit, reached);
  }

  std::mutex mutex_;
  std::condition_variable changed_;
  bool is_open_ = false;
  std::vector<std::string> frames_;
  std::optional<Error> end_;
};

/// Where every connection gets a recorder of its own.
class RecordingHost {
 public:
  struct Accepted {
    std::shared_ptr<port::Connection> connection;
    std::shared_ptr<Recorder> recorder;
  };

  /// Throws when that fails.
  RecordingHost(port::Transport& transport, const std::string& address,
                const port::ListenOptions& options = {})
      : listener_(transport
                      .listen(address, options,
                              [this](std::shared_ptr<port::Connection> connection) {
                                const std::lock_guard lock(mutex_);
                                accepted_.push_back({std::move(connection), std::make_shared<Recorder>()});
                                changed_.notify_all();
                                return accepted_.back().recorder;
                              })
                      .value()),
        address_(listener_->address()) {}

  const std::string& address() const noexcept { return address_; }

  /// Throws when it does not come.
  Accepted accepted(std::size_t index) {
    std::unique_lock lock(mutex_);
    changed_.wait_for(lock, wait_limit, [&] { return accepted_.size() > index; });
    return accepted_.at(index);
  }
  void stop() { listener_.reset(); }
  std::size_t accepted_count() {
    const std::lock_guard lock(mutex_);
    return accepted_.size();
  }

 private:
  std::mutex mutex_;
  std::condition_variable changed_;
  std::vector<Accepted> accepted_;
  std::unique_ptr<port::Listener> listener_;
  const std::string address_;
};

/// A connection that was dialled, with its recorder.
inline RecordingHost::Accepted dial(port::Transport& transport, const std::string& address,
                                    const port::DialOptions& options = {}) {
  auto recorder = std::make_shared<Recorder>();
  auto connection = transport.dial(address, options, recorder);
  return {std::move(connection), std::move(recorder)};
}

inline Result<void> send_text(port::Connection& connection, const std::string& text) {
  const SharedBytes frame = SharedBytes::copy(as_bytes(text));
  return connection.send({&frame, 1});
}

}  // namespace peerq::test
