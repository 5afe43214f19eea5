#pragma once
// One side of a connection, from the dial or accept until it ends.

#include <atomic>
#include <memory>
#include <optional>

#include "channel.hpp"
#include "frame_reader.hpp"
#include "loop.hpp"
#include "outbox.hpp"
#include "peerq/port/transport.hpp"

namespace peerq::shm {

class Link final : public port::Connection, public Source, public std::enable_shared_from_this<Link> {
 public:
  /// The link keeps `loop` alive, because it may outlive the transport.
  Link(std::shared_ptr<Loop> loop, const port::ConnectionLimits& limits)
      : loop_(std::move(loop)),
        frame_bytes_max_(limits.frame_bytes_max),
        outbox_(limits, [this] { request_turn(); }) {}

  /// Returns the pointer for the user. Destroying its last copy cancels the connection.
  std::shared_ptr<port::Connection> user_handle();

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

  // Once the loop knows the link, only its thread may call the methods below.

  /// The connector's `on_stop` is called if the link ends before it has opened.
  void set_connector(std::shared_ptr<Source> connector) { connector_ = std::move(connector); }
  /// Sets a task that runs when the link ends.
  void set_cleanup(Task task) { cleanup_ = std::move(task); }
  void set_handler(std::shared_ptr<port::ConnectionHandler> handler) { handler_ = std::move(handler); }
  /// Call it at most once, and not after `end`.
  void open(Channel channel, port::PeerIdentity peer);
  void end(const Error& why);

  void on_event(int descriptor, std::uint32_t events) override;
  void on_timer() override;
  bool poll() override;
  bool try_sleep() override;
  void on_stop() override { end(errc::closed); }

 private:
  void request_turn();
  void wake_up();
  void begin_closing();
  void handle_outbox_events();
  bool read();
  void on_disconnect();
  void end_after_disconnect();

  const std::shared_ptr<Loop> loop_;
  std::atomic<std::size_t> frame_bytes_max_;
  std::atomic<bool> is_paused_{false};
  /// `close` or `cancel` was called, so no more frames are delivered.
  std::atomic<bool> drops_frames_{false};
  Outbox outbox_;
  port::PeerIdentity peer_;

  // Used only on the loop's thread.
  std::shared_ptr<port::ConnectionHandler> handler_;
  std::shared_ptr<Source> connector_;
  Task cleanup_;
  /// Both are set from `open` until `end`. The loop watches the channel's descriptors only during that time.
  std::shared_ptr<Channel> channel_;
  std::optional<FrameReader> reader_;
  bool is_closing_ = false;
  bool is_ended_ = false;
  /// The remote side has disconnected. The ring may still hold its last frames.
  bool is_disconnected_ = false;
  /// The remote side closed the ring before it disconnected.
  bool is_remote_closed_ = false;
};

}  // namespace peerq::shm
