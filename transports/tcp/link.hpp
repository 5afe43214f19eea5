#pragma once
// One connection, from the dial or the accept to its end.
//
// The loop's thread reads, calls the handler and ends the connection. `SendQueue` decides which thread
// writes.

#include <atomic>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/steady_timer.hpp>
#include <chrono>
#include <memory>
#include <string>
#include <vector>

#include "loop.hpp"
#include "os/close_on_fork.hpp"
#include "peerq/port/framing.hpp"
#include "peerq/port/transport.hpp"
#include "send_queue.hpp"
#include "stream.hpp"

namespace peerq::tcp {

class Link final : public port::Connection, public Member, public std::enable_shared_from_this<Link> {
 public:
  using Socket = boost::asio::ip::tcp::socket;
  using Duration = std::chrono::steady_clock::duration;

  struct Options {
    port::ConnectionLimits limits;
    /// Where it goes to or comes from.
    std::string address;
    Duration closing_time;
    /// For an accepted connection: the time until its first byte. 0 = no limit.
    Duration first_byte_time{};
    /// The time for the handshake: from the first byte if the connection was accepted, and otherwise from the
    /// connect. 0 leaves the earlier limit in place.
    Duration handshake_time{};
    bool is_dialled = false;
  };

  /// Must be added to the loop; `end` takes it off.
  Link(std::shared_ptr<Loop> loop, Options options);

  /// What the user holds: when the last copy goes, the connection is cancelled.
  std::shared_ptr<port::Connection> for_user();

  Result<void> send(std::span<const SharedBytes> parts) override;
  Result<void> send_all(std::span<const std::vector<SharedBytes>> frames) override;
  std::size_t unsent_bytes() const noexcept override { return queue_.unsent_bytes(); }
  void pause_reading() override { is_paused_.store(true); }
  void resume_reading() override;
  void allow_frames(std::size_t frame_bytes_max) override { frame_bytes_max_.store(frame_bytes_max); }
  const port::PeerIdentity& peer() const noexcept override { return peer_; }
  void close() override;
  void cancel() override;
  std::uint64_t received_bytes() const noexcept override {
    return received_bytes_.load(std::memory_order_relaxed);
  }

  boost::asio::io_context& context() noexcept { return loop_->context(); }

  // All that follows is for the loop's thread.

  /// Before anything else. Null when nobody wants to be told.
  void set_handler(std::shared_ptr<port::ConnectionHandler> handler) { handler_ = std::move(handler); }
  /// Destroyed when the connection ends.
  void set_place(std::shared_ptr<void> place) { place_ = std::move(place); }
  /// What `end` does while the connection is not there yet.
  void set_undo(Task undo) { undo_ = std::move(undo); }

  /// What the error says was missing when the time is over. A literal.
  void await(const char* what) noexcept { awaited_ = what; }
  /// Ends the connection after this time, with `timeout`, unless it is open by then; replaces an earlier
  /// time.
  void limit(Duration time);

  /// Goes on with a connected socket.
  void begin(Socket socket, std::unique_ptr<Stream> stream);
  /// The first call counts.
  void end(Error why);
  /// Ends with an error that names the address besides.
  void fail(const Error& why);
  void end_with_loop() override { end(errc::closed); }
  bool has_ended() const noexcept { return has_ended_; }

 private:
  using Turn = void (Link::*)();

  // Any thread.
  void post(Turn turn);
  Result<void> perform(SendQueue::Action action);

  // The loop's thread.
  void wait(Socket::wait_type readiness, Turn turn);
  void unlimit();
  void handshake();
  void costly_handshake_step();
  void handshake_step();
  void go_on_with_handshake();
  void note_first_byte();
  void opened();
  void read_turn();
  bool deliver();
  void stream_ended();
  void resume_turn();
  void write_turn();
  void write_failed();
  void close_turn();
  void finish();
  void late();
  void cancel_turn() { end(errc::closed); }
  void drop_slow_reader() { end(errc::slow_consumer); }

  const std::shared_ptr<Loop> loop_;
  const Options options_;
  std::shared_ptr<port::ConnectionHandler> handler_;
  port::PeerIdentity peer_;
  SendQueue queue_;
  std::atomic<std::uint64_t> received_bytes_{0};
  std::atomic<std::size_t> frame_bytes_max_;
  std::atomic<bool> is_paused_{false};
  std::atomic<bool> is_cancelled_{false};

  // Of the loop's thread.
  Socket socket_;
  os::CloseOnFork close_on_fork_;
  std::unique_ptr<Stream> stream_;
  port::FrameSplitter splitter_;
  boost::asio::steady_timer deadline_;
  const char* awaited_ = "";
  /// Why nothing can be written any more.
  Error write_error_;
  std::shared_ptr<void> place_;
  Task undo_;
  bool has_read_ = false;
  /// Bytes were read since the handler last heard of a partial frame.
  bool has_new_bytes_ = false;
  /// A step of the handshake waits for its turn on the loop.
  bool is_step_queued_ = false;
  /// It was accepted, and no step of the handshake has had input yet.
  bool is_new_caller_ = !options_.is_dialled;
  bool has_opened_ = false;
  bool has_closed_ = false;
  bool has_ended_ = false;
  /// Somebody calls `read_turn`.
  bool is_reading_ = false;
};

}  // namespace peerq::tcp
