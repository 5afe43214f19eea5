#pragma once
// One side of a connection from its dial or its accept to its end.

#include <atomic>
#include <memory>
#include <optional>

#include "frame_reader.hpp"
#include "loop.hpp"
#include "outbox.hpp"
#include "peerq/port/transport.hpp"
#include "wire.hpp"

namespace peerq::shm {

class Link final : public port::Connection, public Source, public std::enable_shared_from_this<Link> {
 public:
  /// `loop` lives as long as anything that it made.
  Link(std::shared_ptr<Loop> loop, const port::ConnectionLimits& limits)
      : loop_(std::move(loop)),
        frame_bytes_max_(limits.frame_bytes_max),
        outbox_(limits, [this] { ask_for_turn(); }) {}

  /// Returns the pointer for the user. Destroying its last copy cancels the connection.
  std::shared_ptr<port::Connection> for_user();

  Result<void> send(std::span<const SharedBytes> parts) override { return outbox_.send(parts); }
  Result<void> send_all(std::span<const std::vector<SharedBytes>> frames) override {
    return outbox_.try_send_all(frames) ? Result<void>() : Connection::send_all(frames);
  }
  std::size_t unsent_bytes() const noexcept override { return outbox_.unsent_bytes(); }
  void pause_reading() override { is_paused_.store(true); }
  void resume_reading() override;
  void allow_frames(std::size_t frame_bytes_max) override;
  const port::PeerIdentity& peer() const noexcept override { return peer_; }
  void close() override;
  void cancel() override;

  // The loop's thread:

  /// The connection's creator, notified by `on_stop` if it ends before it is open.
  void set_maker(std::shared_ptr<Source> maker) { maker_ = std::move(maker); }
  /// Called at the end, after the handler.
  void set_after_end(Task task) { after_end_ = std::move(task); }
  void set_handler(std::shared_ptr<port::ConnectionHandler> handler) { handler_ = std::move(handler); }
  void open(Wire wire, port::PeerIdentity peer);
  void end(const Error& why);

  void on_event(int descriptor, std::uint32_t events) override;
  void on_time() override { end(errc::closed); }
  bool take_turn() override;
  bool fall_asleep() override;
  void on_stop() override { end(errc::closed); }

 private:
  void ask_for_turn();
  void wake_up();
  void begin_closing();
  void hear_news();
  bool read();
  void lose_other_side();
  void end_after_other_side();

  const std::shared_ptr<Loop> loop_;
  std::atomic<std::size_t> frame_bytes_max_;
  std::atomic<bool> is_paused_{false};
  /// `close` or `cancel` was called: the handler gets no frame any more.
  std::atomic<bool> drops_frames_{false};
  Outbox outbox_;
  port::PeerIdentity peer_;

  // The loop's thread's:
  std::shared_ptr<port::ConnectionHandler> handler_;
  std::shared_ptr<Source> maker_;
  Task after_end_;
  std::shared_ptr<Wire> wire_;
  std::optional<FrameReader> reader_;
  bool is_closing_ = false;
  bool is_ended_ = false;
  /// The other side is gone; what it had sent is still to be read.
  bool is_alone_ = false;
  /// It said so before it went.
  bool was_closed_ = false;
};

}  // namespace peerq::shm
