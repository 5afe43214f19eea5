#pragma once
// This folder implements the client side of the protocol: it sends requests to a server, resends them after a
// disconnect, and fails over to another server. The public `peerq::Client`, bridges, and peers that forward
// calls to another peer all use it through `remote::Client`. It has no thread or strand of its own. Its code
// runs on the threads that submit requests, deliver answers (usually the transport's thread) and fire the
// executor's timers, and `Client::mutex_` serializes them.
//
// This folder uses these terms:
// - A call is a request that the client has numbered.
// - A link is one connection to a server, identified by an id.
// - A long poll is a call that may wait at the server, such as a receive.
// - A forwarding peer is a peer that uses a client to forward calls to the leader (`ClientConfig::forwards`).
// - A direct call is one whose request the host of a shared directory has passed to its own node (`OwnNode`).
//
// `CallDispatcher` decides what happens to each call, and `ConnectionManager` decides which server to use.
// `Client` adds the locking, writes the frames, completes the requests, and implements closing.
//
// `Client::mutex_` guards the dispatcher and the connection manager. It is never held while a call is encoded
// or sent, or while a request is completed. Only one thread sends at a time, and that thread also sends the
// calls that other threads add meanwhile.

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <random>
#include <string>
#include <vector>

#include "call/service.hpp"
#include "remote/client/call_dispatcher.hpp"
#include "remote/client/client_config.hpp"
#include "remote/client/connection_manager.hpp"
#include "remote/client/own_node.hpp"
#include "remote/dial_handler.hpp"

namespace peerq::remote {

/// A service that executes requests on a remote server. **Thread** any.
class Client final : public node::Service, public DialListener, public std::enable_shared_from_this<Client> {
 public:
  Client(node::Environment environment, ClientConfig config);

  /// Connects for the first time, and blocks until a login succeeds or each address has failed once. The
  /// client of a `SharedDirectory` instead keeps trying until `deadline`, unless the server refuses the login
  /// or `SharedDirectory::failure` returns an error.
  /// **Errors** invalid_argument if an address has no transport. If every address fails, the error is that of
  /// the last one: unreachable, timeout, auth_required, auth_failed, auth_busy, version_mismatch,
  /// peer_rejected.
  Result<void> connect(SteadyTime deadline);
  /// Replaces the client's addresses, reconnects, and resends the pending calls as after a disconnect. If the
  /// new list is empty, the calls wait for the next redirect. The client does not reconnect in two cases:
  /// - The new list holds the same addresses as the old list, in any order. The method then does nothing.
  /// - The new list includes the current server, and the connection to that server is healthy
  ///   (`ServerHealth::works_both_ways`).
  void redirect(std::vector<std::string> addresses);
  /// Disconnects as `redirect` does for an empty list, and returns the pending requests. A forwarding peer
  /// calls this when it has become the leader, and then executes the requests itself. The requests keep the
  /// sequence numbers of their session, so a request that the old leader has applied is not applied again.
  std::vector<std::shared_ptr<node::Request>> withdraw();
  /// Returns whether the client is logged in at a server.
  bool is_connected() const;
  /// Returns an id that is unique to the current connection, or 0 if the client is not logged in.
  std::uint64_t connection_id() const;
  /// Clears `ClientConfig::uses_session`. Call it before `connect`.
  void forgo_session() noexcept { config_.uses_session = false; }
  /// Returns whether the client is not logged in, or its server has stopped responding.
  bool is_stalled() const;
  /// Returns the cluster id of the current server, or of the last server if the client is disconnected.
  ClusterId cluster_id() const;
  /// Returns whether the client has pending calls but cannot reach a leader. That is the case if the client
  /// is stalled, or if the server's latest answer said that it is not the active leader
  /// (`CallDispatcher::was_refused`). This is meant for the client of a forwarding peer.
  bool finds_no_leader() const;
  /// Returns whether any pending call, other than a long poll, has this `Request::caller`. The cost is linear
  /// in the number of pending calls.
  bool has_ordered_call_of(std::uint64_t caller) const;
  /// Fails the pending calls with `error` because their shard is down. Some calls keep waiting instead; see
  /// `CallDispatcher::give_up`.
  void give_up(const Error& error);
  /// Starts a dial if the client has no connection. This is meant for a client with
  /// `ClientConfig::spread_shard`, which otherwise dials only while it has calls. Does not block.
  void connect_if_idle();
  /// Passes no further call to the node in this process, until the next login finds one. The new calls wait
  /// until that node has ended its calls. Returns whether one of these may add messages to a `memory` queue.
  bool end_direct_calls();

  PrincipalId principal() const noexcept override { return connections_.principal(); }
  std::size_t standing_receives() const noexcept override;
  void submit(std::shared_ptr<node::Request> request) override;
  void call(const std::shared_ptr<node::Request>& request) override;
  void await_word(std::atomic<std::uint32_t>& word) override;
  /// Cancels the request. If `cancellation.may_ask_again` is set, the caller may repeat the receive later.
  /// The server then does not release the messages that it has leased for the receive, so that the repeat
  /// gets them.
  void cancel(node::Cancellation cancellation) override {
    end_call(*cancellation.target, errc::cancelled, cancellation.may_ask_again);
  }
  Result<void> close(SteadyTime deadline) override;
  void abandon() override;
  /// Returns at once, because a client has no disk work to wait for.
  bool quiet(SteadyTime) override { return true; }
  void shut() override;
  /// Does nothing, because only the server's wall clock matters.
  void confirm_clock() override {}
  void report_damage(ShardId shard, Error damage) override;

 private:
  friend class OwnNode;

  /// A batch of calls, with everything that is needed to send it after the lock is released. It goes to
  /// `connection` or to `own_node`. If both are null, there is nothing to send.
  struct Outgoing {
    CallBatch batch;
    std::shared_ptr<port::Connection> connection;
    ServerTime server_time;
    std::shared_ptr<OwnNode> own_node;
  };

  std::shared_ptr<port::Connection> connection_of(std::uint64_t link) override;
  void on_open(std::uint64_t link) override;
  Error on_greeting(std::uint64_t link, const port::Greeting& greeting) override;
  void on_welcome(std::uint64_t link, port::Welcome& welcome, SteadyTime login_sent_at) override;
  Error on_message(std::uint64_t link, port::ProtocolMessage& message) override;
  void on_burst_begin(std::uint64_t link) override;
  void on_burst_end(std::uint64_t link) override;
  void on_writable() override { flush(); }
  void on_end(std::uint64_t link, const Error& why) override;

  /// Calls `change(ClientEffects&)` under the lock, then performs the effects.
  template <class Change>
  void update(Change change);
  void perform(ClientEffects& effects);
  void on_answer(std::uint64_t link, port::Answer& answer);
  void on_skip(std::uint64_t link, std::uint64_t number);
  bool send_to_memory(const node::RequestPointer& request);
  bool submit_direct(node::RequestPointer& request);
  void on_direct_end(node::Done& finished, const OwnNode& own);
  void on_node_failure(const OwnNode& own);
  void on_timer();
  void flush();
  void send_unsent();
  void send(const Outgoing& outgoing);
  Outgoing next_outgoing(node::Done& refused);
  void end_call(node::Request& request, errc code, bool may_ask_again);
  Result<void> await_host(SteadyTime deadline);
  bool drain(SteadyTime deadline);
  void end_waiting_calls(bool includes_sends);
  bool await_calls(SteadyTime deadline);

  // The following methods require `mutex_`.
  bool is_closed() const noexcept { return connections_.connector().stage() == Connector::Stage::closed; }
  Error admit(const std::shared_ptr<node::Request>& request, node::Done& done);
  bool may_skip_queues() const noexcept;
  bool find_own_node(node::Done& done);
  std::shared_ptr<OwnNode> take_unused_node() noexcept;
  void add_session_calls(const ClientSession::Requests& requests);
  std::shared_ptr<port::Connection> dial(const ClientLink& link, Milliseconds timeout);

  /// The configuration. After `connect` it is constant, except that `shut` removes the transports under the
  /// lock. `config_.addresses` therefore keeps the initial addresses even after a `redirect`.
  ClientConfig config_;
  /// Set to 1 when the first login has succeeded, every address has failed, or the client is closed.
  std::atomic<std::uint32_t> first_connect_ended_{0};
  /// A counter that is incremented to wake the threads that wait in `close` for calls to finish, or in
  /// `await_host` for a connection.
  std::atomic<std::uint32_t> progress_{0};
  /// The client of a forwarding peer holds this mutex while it encodes requests, so that `withdraw` can wait
  /// until no thread reads the requests any more. It is taken before `mutex_`.
  std::mutex encode_mutex_;
  /// A buffer for the call that is being sent. For each lease that the call names, it holds the proof (an
  /// epoch and a MAC) that the server issued with that lease. Only the thread that has set `is_flushing_`
  /// uses the buffer.
  std::vector<port::LeaseProof> proofs_;

  /// Guards the fields below.
  mutable std::mutex mutex_;
  ClientTimer timer_;
  /// The source of jitter for the pauses between connection attempts.
  std::minstd_rand random_;
  CallDispatcher dispatcher_;
  ConnectionManager connections_;
  /// The node in this process. It is set while calls go directly to it, and while it still has some.
  std::shared_ptr<OwnNode> own_node_;
  /// The id of the link to that node's server, and that of a link that the server is about to end.
  std::uint64_t own_link_ = 0;
  std::uint64_t closed_link_ = 0;
  /// The id of the link that is delivering a burst, which is a group of answers that arrived together. It is
  /// 0 outside a burst.
  std::uint64_t burst_link_ = 0;
  /// The requests that the current burst has answered. They are completed together when the burst ends or the
  /// client closes.
  node::Done answered_;
  /// Whether `close` has been called; the flag is never reset. The client then refuses new requests from
  /// callers. It still adds requests of its own: to open or close sessions, and to release any messages that
  /// arrive for a receive that has already failed.
  bool is_closing_ = false;
  /// Whether a thread is in the loop of `flush`, where it also sends whatever is queued meanwhile. Only that
  /// thread takes batches from the dispatcher or assigns sequence numbers, so the calls reach the connection
  /// or the node in order.
  bool is_flushing_ = false;
  /// Whether `own_node_` is set. Any thread may read it.
  std::atomic<bool> has_own_node_{false};
  /// The number of threads in `send_to_memory`. It rises only under the lock.
  std::atomic<std::uint32_t> memory_senders_{0};
};

}  // namespace peerq::remote
