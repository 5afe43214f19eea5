#pragma once
// One client's connection, or another peer's, from its first word to its last answer.

#include <atomic>
#include <chrono>
#include <deque>
#include <memory>
#include <mutex>
#include <string>

#include "node/order_gate.hpp"
#include "remote/server/open_calls.hpp"
#include "remote/server/requests.hpp"
#include "remote/server/server.hpp"

namespace peerq::remote {

class Server::ServerConnection final : public port::ConnectionHandler,
                                       public node::WaitObserver,
                                       public std::enable_shared_from_this<ServerConnection> {
 public:
  ServerConnection(std::shared_ptr<Server> server, std::shared_ptr<port::Connection> connection);

  void on_open() override;
  void on_frame(SharedBytes frame) override;
  void on_partial_frame() override;
  void on_writable() override;
  void on_end(const Error& why) override;
  void waits(std::uint64_t call_number, bool is_elsewhere) override;

  /// Ends the connection of a client that does not say in `login_max` who it is, or says nothing.
  /// **Thread** any.
  void look(SteadyTime now, std::chrono::nanoseconds login_max);
  /// Whether it has yet to say who it is. **Thread** any.
  bool is_at_the_door() const noexcept { return is_at_the_door(stage_); }
  void close() { connection_->close(); }
  void cancel() { connection_->cancel(); }
  /// Whether another peer has logged in, or is about to.
  bool is_peers() const noexcept { return is_peers_; }

 private:
  enum class Stage : std::uint8_t { connecting, hello, login, identifying, ready, refused };
  static bool is_at_the_door(Stage stage) noexcept { return stage < Stage::identifying; }

  void take(const port::Hello& hello);
  void take(const port::Login& login);
  void take(const port::Ping& ping);
  /// It was heard, which is all.
  void take(const port::Pong&) {}
  void take(const port::Call& call);
  void take(const port::CancelCall& cancel);
  // visit_peer.cpp
  void turn_stranger_away(ClusterId wanted);
  void take_peer(const port::Login& login);
  bool is_member();
  void take(port::PeerWords& said);
  void take(const port::Founding& asked);
  void admit(PeerId newcomer);
  void admitted(const Error& error);
  const PeerAuthenticator* peers() const noexcept;
  const PeerAuthenticator* guests_of(const port::Hello& hello) const noexcept;
  bool is_guest() const noexcept { return guests_ != nullptr; }
  /// What only a server says, or only at another time.
  template <class Other>
  void take(const Other&) {
    refuse(Error(errc::frame_invalid, "received a frame of an unexpected type"));
  }

  void identified(const Result<PrincipalId>& principal);
  void finished(node::Request& request);
  void deliver();
  void answer(std::uint64_t number, Error error);
  void send(const port::ProtocolMessage& message);
  void refuse(Error error);
  void drop(const Error& why);
  void note(Stage stage, const Error& why);
  void give_back(const node::ReceiveRequest& request);
  void hold_back();
  CallContext context(PrincipalId principal) const;
  const ServerConfig& config() const noexcept { return server_->config_; }

  const std::shared_ptr<Server> server_;
  const std::shared_ptr<port::Connection> connection_;
  const std::unique_ptr<port::FrameDecoder> decoder_;
  const SteadyTime began_;
  std::atomic<std::int64_t> heard_ns_;
  std::atomic<Stage> stage_{Stage::connecting};
  /// Touched by the connection's calls alone until `stage_` is ready, constant afterwards.
  Handshake handshake_;
  PrincipalId principal_;
  /// Nobody: a client.
  PeerId peer_;
  /// Of a founder or a newcomer that asks about the cluster: who knows them; `peer_` is its place among them.
  const PeerAuthenticator* guests_ = nullptr;
  std::atomic<bool> is_peers_{false};
  std::uint64_t peer_login_ = 0;
  /// When a partial frame may next be reported. Never until the connection has carried Raft messages: one
  /// that forwards calls does not name the leader.
  SteadyTime report_partial_at_ = SteadyTime::never();
  /// Of the sends that the peer passes on.
  std::shared_ptr<node::PassingWay> way_;

  /// Touched by `look` alone: signs of life other than frames, and when there was one.
  std::uint64_t received_bytes_ = 0;
  std::size_t unsent_bytes_ = 0;
  SteadyTime alive_;
  SteadyTime pinged_;

  /// Guards what follows; never held while calling anything but the connection, which calls nobody back.
  std::mutex mutex_;
  bool ended_ = false;
  bool holding_ = false;
  OpenCalls calls_;
  /// Receives that have ended, while the client has yet to take what was sent before.
  std::deque<std::shared_ptr<node::Request>> deliveries_;
  std::size_t undelivered_bytes_ = 0;
  bool delivering_ = false;
  /// Who said to log in; for the log.
  std::string user_;

  /// Touched by the connection's calls alone: the one that is being taken.
  SharedBytes frame_;
};

}  // namespace peerq::remote
