#pragma once
// One end of a connection of the simulated network.

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>

#include "testkit/sim_network.hpp"

namespace peerq::testkit {

/// Like a kernel's socket it may outlive its process, and then still delivers what it had accepted.
class SimSocket final : public port::Connection, public std::enable_shared_from_this<SimSocket> {
 public:
  SimSocket(SimTransport& process, std::size_t to, const port::ConnectionLimits& limits)
      : network_(process.network_), process_(&process), from_(process.host_), to_(to), limits_(limits) {}

  /// For the user of the transport: destroying the last copy cancels the connection.
  std::shared_ptr<port::Connection> handle();
  void connect(std::shared_ptr<port::ConnectionHandler> handler, const port::DialOptions& options);
  /// Schedules the calls of the handler that are due, unless the process is frozen or dead.
  void notify();
  /// Sends as much as the link and the other side's buffer allow.
  void transmit();
  /// Continues after a cut.
  void resume();
  /// Ends the connection on this side, and resets it on the other.
  void abort(errc why);
  /// Ends the connection without a word to the other side.
  void vanish();
  /// Makes the last call of the handler.
  void detach();

  Result<void> send(std::span<const SharedBytes> parts) override;
  std::size_t unsent_bytes() const noexcept override { return end_ ? 0 : unsent_bytes_; }
  void pause_reading() override { is_reading_ = false; }
  void resume_reading() override;
  void allow_frames(std::size_t frame_bytes_max) override { limits_.frame_bytes_max = frame_bytes_max; }
  const port::PeerIdentity& peer() const noexcept override { return peer_; }
  void close() override;
  void cancel() override { abort(errc::closed); }
  std::uint64_t received_bytes() const noexcept override { return received_bytes_; }
  std::optional<port::ConnectionProgress> progress() const noexcept override;

 private:
  struct Packet {
    enum class Kind : std::uint8_t { connect, accept, frame, close, reset };
    Kind kind = Kind::frame;
    SharedBytes frame = {};
  };

  void push(Packet::Kind kind);
  bool may_transmit();
  void transmit_segment();
  void arrive(std::size_t bytes, std::optional<Packet> packet);
  void reach_listener();
  void end(errc why);
  void call_handler();
  void accept();
  void read(Packet packet);
  bool process_runs() const noexcept;

  SimNetwork& network_;
  /// Null after `detach`.
  SimTransport* process_;
  const std::size_t from_;
  const std::size_t to_;
  port::ConnectionLimits limits_;
  port::PeerIdentity peer_;
  std::weak_ptr<SimSocket> other_;
  std::shared_ptr<port::ConnectionHandler> handler_;

  std::deque<Packet> outgoing_;
  /// How much of the first outgoing frame has left.
  std::size_t offset_ = 0;
  std::size_t unsent_bytes_ = 0;
  SteadyTime last_arrival_;
  /// A byte counts as acknowledged when it reaches the other host, even if the process there is frozen.
  port::ConnectionProgress progress_;
  /// A segment occupies the link, or the link is cut.
  bool is_blocked_ = false;

  std::deque<Packet> incoming_;
  std::size_t unread_bytes_ = 0;
  std::uint64_t received_bytes_ = 0;
  /// More of an incomplete frame has arrived since the handler was last told.
  bool has_partial_frame_ = false;

  bool is_open_ = false;
  bool is_reading_ = true;
  bool is_closing_ = false;
  bool is_notified_ = false;
  bool owes_writable_ = false;
  std::optional<errc> end_;
};

}  // namespace peerq::testkit
