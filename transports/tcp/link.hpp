#pragma once
// One connection, from the dial or the accept to its end.
//
// The loop's thread reads, calls the handler and ends the connection. `SendQueue` decides which thread
// writes.

#include <atomic>
#include <chrono>
#include <memory>
#include <string>
#include <vector>

#include "handshake_queue.hpp"
#include "loop.hpp"
#include "os/close_on_fork.hpp"
#include "os/net/sockets.hpp"
#include "peerq/port/framing.hpp"
#include "peerq/port/transport.hpp"
#include "send_queue.hpp"
#include "socket.hpp"
#include "stream.hpp"

namespace peerq::tcp {

class Link final : public port::Connection,
                   public LoopMember,
                   public Handshaker,
                   public std::enable_shared_from_this<Link> {
 public:
  using Socket = os::TcpSocket;
  using Duration = std::chrono::steady_clock::duration;

  struct Options {
    port::ConnectionLimits limits;
    /// The remote address.
    std::string address;
    Duration closing_time;
    /// For an accepted connection, the time limit for its first byte; 0 means no limit.
    Duration first_byte_time{};
    /// The time for the handshake: from the first byte if the connection was accepted, and otherwise from the
    /// connect. 0 leaves the earlier limit in place.
    Duration handshake_time{};
    bool is_dialled = false;
  };

  /// The caller must add the link to the loop, and `end` removes it.
  Link(std::shared_ptr<Loop> loop, Options options);

  /// Returns the pointer for the user. Destroying its last copy cancels the connection.
  std::shared_ptr<port::Connection> user_handle();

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
  std::optional<port::ConnectionProgress> progress() const noexcept override;
  void expect_idle(std::chrono::milliseconds time) noexcept override { socket_state_.postpone_probes(time); }
  std::size_t record_count() const noexcept override { return record_count_.load(); }
  void set_record_count(std::size_t count) noexcept { record_count_.store(count); }

  boost::asio::io_context& context() noexcept { return loop_->context(); }

  // Once the link has been added to the loop, only the loop's thread may call the methods below.

  /// Call it before `begin`. A link that is refused has no handler.
  void set_handler(std::shared_ptr<port::ConnectionHandler> handler) { handler_ = std::move(handler); }
  /// Sets the listener's connection slot, which is released when the link ends.
  void set_slot(std::shared_ptr<void> slot) { slot_ = std::move(slot); }
  /// Sets the task with which `end` cancels a pending connect.
  void set_cancel_connect(Task task) { cancel_connect_ = std::move(task); }

  /// Sets what a timeout error reports as missing. `what` must be a string literal.
  void set_timeout_text(const char* what) noexcept { timeout_text_ = what; }
  /// Ends the connection with `timeout` unless it opens within this time. Replaces the previous deadline.
  void set_deadline(Duration time);

  /// Starts the handshake on a connected socket. Call it at most once.
  void begin(Socket socket, std::unique_ptr<Stream> stream);
  /// Only the first call has an effect.
  void end(Error why);
  /// Like `end`, but adds the remote address to the error.
  void fail(const Error& why);
  void on_stop() override { end(errc::closed); }
  bool has_ended() const noexcept { return has_ended_; }

 private:
  using Turn = void (Link::*)();

  // Called on any thread.
  void post(Turn turn);
  Result<void> perform(SendQueue::Action action);
  void write_directly();
  void run_step() override { step_result_ = stream_->handshake(); }

  // Called on the loop's thread.
  void wait(Socket::wait_type readiness, Turn turn);
  void set_handshake_deadline(Duration on_fast_network);
  void clear_deadline();
  void handshake();
  bool prepare_step() override;
  void finish_step() override;
  void after_step(const IoResult& step);
  void continue_handshake();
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
  void on_deadline();
  void cancel_turn();
  void drop_slow_reader() { end(errc::slow_consumer); }

  const std::shared_ptr<Loop> loop_;
  const Options options_;
  std::shared_ptr<port::ConnectionHandler> handler_;
  port::PeerIdentity peer_;
  SendQueue queue_;
  SocketState socket_state_;
  std::atomic<std::uint64_t> received_bytes_{0};
  std::atomic<std::size_t> frame_bytes_max_;
  std::atomic<std::size_t> record_count_{0};
  std::atomic<bool> is_paused_{false};
  std::atomic<bool> is_cancelled_{false};

  // Used only on the loop's thread, except where noted.
  Socket socket_;
  os::CloseOnFork close_on_fork_;
  /// Set once, before `queue_` opens, so a sender that becomes the writer can use it without a lock.
  std::unique_ptr<Stream> stream_;
  port::FrameSplitter splitter_;
  os::LoopTimer deadline_;
  const char* timeout_text_ = "";
  /// The error of a failed write, after which nothing more is written.
  Error write_error_;
  std::shared_ptr<void> slot_;
  Task cancel_connect_;
  IoResult step_result_;
  bool has_read_ = false;
  /// Bytes were read since the last check for a partial frame.
  bool has_new_bytes_ = false;
  /// A step of the handshake is queued or running.
  bool is_step_queued_ = false;
  /// While this is set, `step_result_` belongs to the thread of the handshake queue.
  bool is_step_running_ = false;
  bool has_started_handshake_ = false;
  bool has_opened_ = false;
  bool has_closed_ = false;
  bool has_ended_ = false;
  /// A call of `read_turn` is running or pending. Implies `has_opened_`.
  bool is_reading_ = false;
};

}  // namespace peerq::tcp
