#pragma once
// A service that executes requests on a remote server.
//
// `CallDispatcher` decides what happens to each call, and `ConnectionManager` which server to use. This class
// adds the locking, writes the frames, completes the requests, and implements closing.
//
// `mutex_` guards both components. It is never held while a call is encoded or sent, or a request is
// completed. A thread that has something to send and finds no other thread sending sends for all of them.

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
#include "remote/dial_handler.hpp"
#include "remote/direct_route.hpp"

namespace peerq::remote {

/// **Thread** any.
class Client final : public node::Service,
                     public DialListener,
                     public DirectListener,
                     public std::enable_shared_from_this<Client> {
 public:
  Client(node::Environment environment, ClientConfig config);

  /// Connects for the first time, trying each address once. Blocks. **Errors** invalid_argument: an address
  /// has no transport; otherwise the error of the last address: unreachable, timeout, auth_required,
  /// auth_failed, auth_busy, version_mismatch, peer_rejected. The client of a directory keeps trying until
  /// `deadline`, unless it is refused or the directory reports a failure.
  Result<void> connect(SteadyTime deadline);
  /// Switches to these addresses, and resends pending calls as after a disconnect. With an empty list, calls
  /// wait for the next redirect. Does nothing if only their order differs, and stays connected if the
  /// current server is among them and is neither stalled nor suspect.
  void redirect(std::vector<std::string> addresses);
  /// Redirects to an empty list, and returns the pending requests to be executed locally. They keep their
  /// sequence numbers, so that each is applied once.
  std::vector<std::shared_ptr<node::Request>> withdraw();
  /// Whether the client is logged in at a server.
  bool is_connected() const;
  /// Differs for each connection, and is 0 unless the client is logged in.
  std::uint64_t connection_id() const;
  /// Clears `ClientConfig::uses_session`. Call it before `connect`.
  void forgo_session() noexcept { config_.uses_session = false; }
  /// Whether the client has no connection, or its server has stopped reacting.
  bool is_stalled() const;
  /// The cluster of the current or last server.
  ClusterId cluster_id() const;
  /// For a forwarding peer: whether it has calls, and is stalled or was refused by its last server.
  bool finds_no_leader() const;
  /// Whether a call with this `Request::caller` is pending, other than a long poll. It takes linear time.
  bool has_ordered_call_of(std::uint64_t caller) const;
  /// Ends with `error` the calls that need not wait for a shard that is down.
  void give_up(const Error& error);
  /// For the client of a spread shard, which otherwise dials only while it has calls. Does not block.
  void connect_if_idle();

  PrincipalId principal() const noexcept override { return connections_.principal(); }
  std::size_t standing_receives() const noexcept override { return 2; }
  void submit(std::shared_ptr<node::Request> request) override;
  void call(const std::shared_ptr<node::Request>& request) override;
  void await_word(std::atomic<std::uint32_t>& word) override;
  /// Also tells the server whether the caller may repeat the request.
  void cancel(node::Cancellation cancellation) override {
    end_call(*cancellation.target, errc::cancelled, cancellation.may_ask_again);
  }
  Result<void> close(SteadyTime deadline) override;
  void abandon() override;
  /// A client has no disk work to wait for.
  bool quiet(SteadyTime) override { return true; }
  void shut() override;
  /// Only the server's wall clock matters.
  void confirm_clock() override {}
  void report_damage(ShardId shard, Error damage) override;

 private:
  /// A batch with what is needed to send it outside the lock. Without a connection there is nothing to send.
  struct Outgoing {
    CallBatch batch;
    std::shared_ptr<port::Connection> connection;
    ServerTime server_time;
    std::shared_ptr<DirectRoute> route;
  };

  std::shared_ptr<port::Connection> connection_of(std::uint64_t link) override;
  void send_on(std::uint64_t link, const port::ProtocolMessage& message) override;
  void on_open(std::uint64_t link) override;
  Error on_greeting(std::uint64_t link, const port::Greeting& greeting) override;
  void on_welcome(std::uint64_t link, port::Welcome& welcome, SteadyTime login_sent_at) override;
  Error on_message(std::uint64_t link, port::ProtocolMessage& message) override;
  void on_burst_begin(std::uint64_t link) override;
  void on_burst_end(std::uint64_t link) override;
  void on_writable() override { flush(); }
  void on_end(std::uint64_t link, const Error& why) override;
  void on_direct_answers(std::uint64_t link, LazyBatch<port::Answer>& answers) override;
  void on_direct_resume() override;

  /// Calls `change(ClientEffects&)` under the lock, then performs the effects.
  template <class Change>
  void update(Change change);
  void perform(ClientEffects& effects);
  void on_answer(std::uint64_t link, port::Answer& answer, node::Done* batch = nullptr);
  void on_skip(std::uint64_t link, std::uint64_t number);
  void end_answers(std::uint64_t link, node::Done& batch, ClientEffects& effects);
  std::shared_ptr<DirectRoute> find_route(std::uint64_t link);
  void on_timer();
  void flush();
  void send(const Outgoing& outgoing);
  Outgoing next_outgoing(node::Done& refused);
  void end_call(node::Request& request, errc code, bool may_ask_again);
  Result<void> await_host(SteadyTime deadline);
  bool drain(SteadyTime deadline);
  void end_waiting_calls(bool includes_sends);
  bool await_calls(SteadyTime deadline);

  // These require the lock.
  bool is_closed() const noexcept { return connections_.connector().stage() == Connector::Stage::closed; }
  Error admit(const std::shared_ptr<node::Request>& request, node::Done& done);
  void add_session_calls(const ClientSession::Requests& requests);
  std::shared_ptr<port::Connection> dial(const ClientLink& link, Milliseconds timeout);

  /// Constant, except that `shut` removes the transports under the lock. `addresses` are the initial ones.
  ClientConfig config_;
  /// Set to 1 when the first login has succeeded, every address has failed, or the client is closed.
  std::atomic<std::uint32_t> first_connect_ended_{0};
  /// Incremented to wake `close`, which waits for calls to finish, and `await_host`.
  std::atomic<std::uint32_t> progress_{0};
  /// Held while a forwarding peer encodes requests, so that `withdraw` can wait until they are no longer
  /// read. Taken before `mutex_`.
  std::mutex encode_mutex_;
  /// The proofs of the call that is being sent. Only the thread that has set `is_flushing_` uses them.
  std::vector<port::LeaseProof> proofs_;

  /// Guards the fields below.
  mutable std::mutex mutex_;
  ClientTimer timer_;
  /// For jitter.
  std::minstd_rand random_;
  CallDispatcher dispatcher_;
  ConnectionManager connections_;
  /// The link that is delivering a burst, or 0, and the requests to complete when the burst ends or
  /// the client closes.
  std::uint64_t burst_link_ = 0;
  node::Done answered_;
  /// Callers' new requests are refused. The client still adds its own, for sessions and to release the
  /// messages of abandoned receives. It is never reset.
  bool is_closing_ = false;
  /// A thread is in the loop of `flush`, and will send whatever is queued meanwhile. Only that thread takes
  /// batches, so they reach the connection in order.
  bool is_flushing_ = false;
};

}  // namespace peerq::remote
