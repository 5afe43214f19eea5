#include "benchmarks/suites/module_ends.hpp"

#include <condition_variable>
#include <future>
#include <mutex>
#include <optional>
#include <utility>

#include "benchmarks/support/session.hpp"
#include "peerq/transports/inproc.hpp"
#include "peerq/transports/shm.hpp"

namespace peerq::bench {

namespace {

constexpr port::ConnectionLimits frame_limits{.frame_bytes_max = 1024 * 1024};
/// A sender with more than this unsent waits until the module calls `on_writable`.
constexpr std::size_t unsent_bytes_enough = 2 * frame_limits.unsent_bytes_low;

class Answerer final : public port::ConnectionHandler {
 public:
  Answerer(std::shared_ptr<port::Connection> connection, const Exchange& exchange)
      : connection_(std::move(connection)), exchange_(exchange), answer_(make_frame(answer_bytes)) {}

  void on_open() override {}
  /// What is wrong ends the connection, which the other side notices.
  void on_frame(SharedBytes frame) override {
    if (frame.size() != exchange_.frame_bytes || ++came_ > exchange_.frames) return connection_->cancel();
    if (exchange_.there_and_back) {
      send(frame);
    } else if (came_ == exchange_.frames) {
      send(answer_);
    }
  }
  void on_end(const Error&) override { connection_.reset(); }

 private:
  void send(const SharedBytes& frame) {
    if (!connection_->send({&frame, 1})) connection_->cancel();
  }

  std::shared_ptr<port::Connection> connection_;
  const Exchange exchange_;
  const SharedBytes answer_;
  std::uint64_t came_ = 0;
};

/// Sends the next frame when the last one is back.
class Pinger final : public port::ConnectionHandler {
 public:
  explicit Pinger(const Exchange& exchange)
      : exchange_(exchange), frame_(make_frame(exchange.frame_bytes)), round_trips_(exchange.frames) {}

  static Pace run(port::Transport& transport, const std::string& address, const Exchange& exchange) {
    const auto pinger = std::make_shared<Pinger>(exchange);
    auto pace = pinger->pace_.get_future();
    {
      const std::lock_guard lock(pinger->dialling_);
      pinger->connection_ = transport.dial(address, {.limits = frame_limits}, pinger);
    }
    if (pace.wait_for(6 * silence_max) != std::future_status::ready) throw CannotMeasure("a frame was lost");
    return pace.get();
  }

  void on_open() override {
    {
      const std::lock_guard lock(dialling_);
    }  // by then the connection is stored
    begin_ = Clock::now();
    send();
  }
  void on_frame(SharedBytes frame) override {
    round_trips_.add(Clock::now() - sent_at_);
    if (frame.size() != exchange_.frame_bytes) return connection_->cancel();
    if (round_trips_.count() < exchange_.frames) return send();
    is_done_ = true;
    pace_.set_value(pace_of(exchange_, begin_, std::move(round_trips_)));
    connection_->cancel();
  }
  void on_end(const Error& why) override {
    if (!is_done_) pace_.set_exception(std::make_exception_ptr(CannotMeasure(why.text())));
  }

 private:
  void send() {
    sent_at_ = Clock::now();
    if (!connection_->send({&frame_, 1})) connection_->cancel();
  }

  const Exchange exchange_;
  const SharedBytes frame_;
  Latencies round_trips_;
  std::promise<Pace> pace_;
  std::mutex dialling_;
  std::shared_ptr<port::Connection> connection_;
  Clock::time_point begin_;
  Clock::time_point sent_at_;
  bool is_done_ = false;
};

/// What a thread waits for on a connection.
class Arrivals final : public port::ConnectionHandler {
 public:
  void on_open() override {
    change([this] { is_open_ = true; });
  }
  void on_frame(SharedBytes frame) override {
    change([&] {
      ++frames_;
      bytes_ += frame.size();
    });
  }
  void on_writable() override {
    change([this] { is_writable_ = true; });
  }
  void on_end(const Error& why) override {
    change([&] { end_ = why; });
  }

  void wait_until_open() {
    std::unique_lock lock(mutex_);
    wait(lock, [this] { return is_open_; });
  }
  void take(std::size_t frame_bytes, std::uint64_t frames) {
    std::unique_lock lock(mutex_);
    wait(lock, [&] { return frames_ >= frames; });
    if (std::exchange(frames_, 0) != frames || std::exchange(bytes_, 0) != frames * frame_bytes) {
      throw CannotMeasure("other frames came than were expected");
    }
  }
  void wait_for_room(const port::Connection& connection) {
    std::unique_lock lock(mutex_);
    is_writable_ = false;
    // What is still too much now gets below the mark later, and then this is told.
    if (connection.unsent_bytes() > unsent_bytes_enough) wait(lock, [this] { return is_writable_; });
  }

 private:
  template <class Change>
  void change(Change change) {
    {
      const std::lock_guard lock(mutex_);
      change();
    }
    changed_.notify_one();
  }
  template <class Ready>
  void wait(std::unique_lock<std::mutex>& lock, Ready ready) {
    const bool in_time = changed_.wait_for(lock, silence_max, [&] { return end_ || ready(); });
    if (!in_time) throw CannotMeasure("a frame was lost");
    if (!ready()) throw CannotMeasure(end_->text());
  }

  std::mutex mutex_;
  std::condition_variable changed_;
  std::uint64_t frames_ = 0;
  std::uint64_t bytes_ = 0;
  bool is_open_ = false;
  bool is_writable_ = false;
  std::optional<Error> end_;
};

class ModuleEnd final : public End {
 public:
  ModuleEnd(port::Transport& transport, const std::string& address)
      : connection_(transport.dial(address, {.limits = frame_limits}, arrivals_)) {
    arrivals_->wait_until_open();
  }

  void send(const SharedBytes& frame, std::uint64_t times) override {
    for (std::uint64_t i = 0; i < times; ++i) {
      if (connection_->unsent_bytes() > unsent_bytes_enough) arrivals_->wait_for_room(*connection_);
      connection_->send({&frame, 1}).value();
    }
  }
  void receive(std::size_t frame_bytes, std::uint64_t frames) override {
    arrivals_->take(frame_bytes, frames);
  }

 private:
  const std::shared_ptr<Arrivals> arrivals_ = std::make_shared<Arrivals>();
  const std::shared_ptr<port::Connection> connection_;
};

}  // namespace

std::shared_ptr<port::Transport> make_transport(const std::string& scheme, const TlsOptions& tls) {
  if (scheme == "inproc") return make_inproc_transport();
  if (scheme == "shm") return make_shm_transport();
  return make_tcp_transport({.tls = tls});
}

std::unique_ptr<port::Listener> listen_for(port::Transport& transport, const std::string& address,
                                           const Exchange& exchange) {
  const auto accept = [exchange](std::shared_ptr<port::Connection> connection) {
    return std::make_shared<Answerer>(std::move(connection), exchange);
  };
  return transport.listen(address, {.limits = frame_limits}, accept).value();
}

Pace exchange_over(port::Transport& transport, const std::string& address, const Exchange& exchange) {
  if (exchange.there_and_back && !transport.has_scheme("inproc")) {
    return Pinger::run(transport, address, exchange);
  }
  ModuleEnd end(transport, address);
  return begin_exchange(end, exchange);
}

}  // namespace peerq::bench
