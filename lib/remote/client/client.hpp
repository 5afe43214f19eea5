#pragma once
// The facade's requests, taken to a server and back.
//
// A request becomes a call when it is handed over, and stays in `calls_` until its answer is there, whatever
// happens to the connection. When that ends, another one is made, to the next address, and the open calls go
// again in their order. Those that change something carry a number of this client's own session, so that the
// server makes them once (S18); a receive carries an attempt id, so that it gives the same messages (S21).
// What can have neither, and may have been made, ends with `outcome_unknown`.
//
// `mutex_` guards all of it. It is never held while something is encoded, sent or completed: whoever has
// something to send and finds nobody sending sends for all.
//
// Files: client.cpp calls; client_send.cpp sending, and the session; client_link.cpp connections;
// client_leader.cpp moving to the leader; client_failover.cpp leaving a stalled server; client_time.cpp
// deadlines and timers.

#include <array>
#include <atomic>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <mutex>
#include <random>
#include <set>
#include <string>
#include <vector>

#include "node/completion.hpp"
#include "node/service.hpp"
#include "peerq/port/entropy.hpp"
#include "peerq/port/protocol.hpp"
#include "peerq/port/transport.hpp"
#include "remote/client/server_health.hpp"
#include "remote/client/server_search.hpp"
#include "remote/client/server_time.hpp"
#include "remote/login.hpp"

namespace peerq::remote {

struct ClientConfig {
  std::shared_ptr<const port::ProtocolCodec> protocol;
  std::shared_ptr<port::Entropy> entropy;
  std::shared_ptr<const Identification> identification;
  /// This is a peer that passes requests on: each names its principal, and who turns this peer or a request
  /// away is asked again until the requests end, then with `no_quorum`. `identification` is a peer's.
  bool forwards = false;
  /// Whether calls get numbers of a session of this client's own, so that each is made once. Without one,
  /// what was sent and has no answer is not sent again, but ends with `outcome_unknown`.
  bool uses_session = true;
  /// For who passes on: whom calls wait for in vain that end with `no_quorum`.
  std::string no_quorum_detail = {};
  std::vector<std::shared_ptr<port::Transport>> transports;
  /// Tried in this order, then from the start again.
  std::vector<std::string> addresses;
  /// As in `node::CoreParts`: of sends that have no answer.
  std::uint64_t max_waiting_bytes = limits::max_waiting_bytes_default;
};

class Client final : public node::Service, public std::enable_shared_from_this<Client> {
 public:
  Client(node::Surroundings surroundings, ClientConfig config);

  /// Connects for the first time: tries each address once. Blocks. **Errors** invalid_argument: no transport
  /// for an address; else what the last address said: unreachable, timeout, auth_required, auth_failed,
  /// auth_busy, version_mismatch, peer_rejected.
  Result<void> connect(SteadyTime deadline);
  /// From now on the server is there; none: it is not known where. Calls without an answer go again there, as
  /// after a break. The same addresses change nothing.
  void redirect(std::vector<std::string> addresses);
  /// As `redirect` to nowhere, and hands the requests back, to be made here: with their numbers, so that each
  /// is made once.
  std::vector<std::shared_ptr<node::Request>> withdraw();
  /// Whether the client has no connection, or its server has stopped reacting.
  bool is_stalled() const;
  PrincipalId principal() const noexcept override {
    return PrincipalId(principal_.load(std::memory_order_relaxed));
  }

  std::size_t standing_receives() const noexcept override { return 2; }

  void submit(std::shared_ptr<node::Request> request) override;
  void call(const std::shared_ptr<node::Request>& request) override;
  void await_word(std::atomic<std::uint32_t>& word) override;
  void cancel(std::shared_ptr<node::Request> target) override;
  /// The same, and the server is told whether the caller may make it again.
  void cancel(const node::CancelRequest& cancel);
  Result<void> close(SteadyTime deadline) override;
  void abandon() override;
  /// Nothing of it touches a disk.
  bool quiet(SteadyTime) override { return true; }
  void shut() override;
  /// The server's own business.
  void confirm_clock() override {}
  void report_damage(ShardId shard, Error damage) override;

 private:
  class Link;
  enum class Stage : std::uint8_t {
    waiting,     ///< until `dial_at_`
    connecting,  ///< dialling or logging in
    ready,
    closed
  };

  /// A call without its answer.
  struct Open {
    std::shared_ptr<node::Request> request;
    /// It went out on this connection, or on an earlier one: it may have been made.
    bool sent = false;
    bool sent_before = false;
    /// Its number is one of this client's own session.
    bool numbered = false;
    /// It changes more when it is repeated, and has no number: passed on for somebody who gave it none.
    bool goes_once = false;
    /// When `find_waits` first saw it without an answer.
    SteadyTime slow_since = SteadyTime::never();
    /// It waits there no longer than the server takes to say so, and goes again.
    bool is_recalled = false;
    /// The caller has had its answer: what still comes is given back.
    bool given_up = false;
    /// Not ok: the server was asked to end it, and it does not go again. What the caller is told then.
    errc ends_with = errc::ok;
    /// Its part of `waiting_bytes_`.
    std::uint64_t waiting_bytes = 0;
  };
  using Calls = std::map<std::uint64_t, Open>;

  /// Whose numbers make calls of this client unique.
  struct OwnSession {
    SessionId id = {};
    /// Numbers from `next` to before `end` may be given.
    std::uint64_t next = 1;
    std::uint64_t end = 1;
    bool open = false;
    /// Shards that have not answered whether it is open, and what kept one from it.
    std::size_t awaited = 0;
    Error error = {};
  };

  /// A second connection, to the leader, while the client is at a peer that forwards its calls. Once it is
  /// logged in, no new call is sent until the client has moved there.
  struct Way : Candidate {
    /// The peer that is expected at the address.
    PeerId leader;
    /// When the attempt is given up.
    SteadyTime until = SteadyTime::never();
  };

  /// Whom the last pong named, and the number of the next call then.
  struct Named {
    PeerId leader;
    std::uint64_t next_call = 0;
  };

  /// What one turn of sending takes along.
  struct Batch {
    std::shared_ptr<port::Connection> connection;
    ServerTime server_time;
    std::vector<std::pair<std::uint64_t, std::shared_ptr<node::Request>>> calls;
    /// Calls that the server is to end; all of them went out before, or are among `calls`.
    std::vector<port::CancelCall> cancelled;
  };

  using Done = node::Done;
  /// Who is to be told of which call that it waits.
  using Waits = std::vector<std::pair<std::shared_ptr<node::WaitObserver>, std::uint64_t>>;

  /// A server that says nothing for so long is taken for gone: early enough for a call with the usual timeout
  /// to be answered by the next one, and later than the server's own ping, which comes after 10 s in which a
  /// slow link was busy with one frame.
  static constexpr std::chrono::seconds silence_max{15};
  /// The same until it has let this client in, times `patience`; a dial, and what a server allows for a login
  /// when nobody else comes, take 5 s each.
  static constexpr std::chrono::seconds login_silence_max{6};

  // client.cpp
  Error admit(const std::shared_ptr<node::Request>& request, Done& done);
  Error check_waiting(const node::Request& request) const;
  void begin(const std::shared_ptr<node::Request>& request);
  Calls::iterator forget(Calls::iterator call);
  void finish(std::uint64_t number, Error error, Done& done);
  void answered(std::uint64_t link, port::Answer&& answer);
  bool goes_again(std::uint64_t number, Open& open, Error& error);
  bool rests(std::uint64_t number, Open& open, errc code);
  void give_back(const node::Request& request, const port::Answer& answer);
  void end_all(errc code, Done& done);
  bool end_calls(SteadyTime deadline);
  bool has_sent_all();
  void send_away(bool senders);
  void end(const std::shared_ptr<node::Request>& target, errc code, bool may_ask_again = false);
  bool await_calls(SteadyTime deadline);
  void tell_progress();
  static Error error_of(const Open& open, Error unsent);
  errc without_server() const noexcept { return config_.forwards ? errc::no_quorum : errc::unreachable; }
  static bool may_go_again(const Open& open);
  /// Whether the answer may take long although nothing is wrong. Such a call can be cancelled at any time.
  static bool is_long_poll(const node::Request& request) noexcept {
    return request.kind == node::Kind::receive || request.kind == node::Kind::outcome;
  }

  // client_send.cpp
  void enqueue(std::uint64_t number, Open& open);
  void send_waiting();
  Batch take_waiting(Done& refused);
  void take(std::deque<std::uint64_t>& from, Batch& batch, Done& refused);
  bool may_number();
  void open_session();
  void close_sessions();
  void close_unused_sessions();
  void ask_shards(SessionId id, node::SessionRequest::Verb verb);
  void session_answered(SessionId id, const node::Request& request);

  // client_leader.cpp
  void look_for_leader(const port::Pong& pong);
  std::string way_to(const std::string& address) const;
  bool is_expected(std::uint64_t link, const port::Greeting& greeting);
  bool opens_way(std::uint64_t link, const port::Welcome& welcome, SteadyTime asked);
  bool loses_way(std::uint64_t link);
  std::shared_ptr<port::Connection> take_way(SteadyTime now, Done& done);
  void recall_waiting();
  void stay(SteadyTime now);

  // client_failover.cpp
  bool has_other_address() const;
  SteadyTime next_ping() const;
  void watch_server();
  SteadyTime search_at() const;
  ServerSearch::Actions poll_search(SteadyTime now);
  bool candidate_welcomed(std::uint64_t link, const port::Welcome& welcome, SteadyTime asked);
  bool candidate_answered(std::uint64_t link, const port::Pong& pong);
  bool candidate_ended(std::uint64_t link, bool was_refused);
  std::shared_ptr<port::Connection> move_to(Candidate next, SteadyTime now, Done& done);

  // client_link.cpp
  void dial();
  std::shared_ptr<port::Connection> dial(const std::string& address, std::uint64_t link);
  std::shared_ptr<port::Connection> leave(std::vector<std::string> addresses, Done& done);
  std::shared_ptr<port::Connection> renew(SteadyTime now, Done& done);
  std::shared_ptr<port::Connection> connection_of(std::uint64_t link) const;
  void send_on(std::uint64_t link, const port::ProtocolMessage& message) const;
  void welcomed(std::uint64_t link, const port::Welcome& welcome, SteadyTime asked);
  void begin_ready(PrincipalId principal, SteadyTime now);
  void end_first_connect();
  void heard(std::uint64_t link);
  void heard(std::uint64_t link, const port::Pong& pong);
  void ended(std::uint64_t link, Error why);
  void schedule_dial(bool was_ready, bool all_tried);
  void call_again(Done& done);
  void refuse_calls(Done& done);

  // client_time.cpp
  void arm(SteadyTime at);
  void look();
  void expire(SteadyTime now, Done& done);
  SteadyTime ends_at(const Open& open) const;
  Error unanswered(const Open& open) const;
  bool wake_resting(SteadyTime now);
  void note_traffic(SteadyTime now);
  Waits find_waits(SteadyTime now);
  SteadyTime next_look() const;
  SteadyTime silent_at() const;
  int patience() const;

  ClientConfig config_;
  std::atomic<std::uint64_t> principal_{0};
  /// Raised when the first connection is there, or every address has refused.
  std::atomic<std::uint32_t> tried_{0};
  /// Raised when calls end while the client closes.
  std::atomic<std::uint32_t> progress_{0};

  mutable std::mutex mutex_;
  Stage stage_ = Stage::waiting;
  bool closing_ = false;
  /// Which connection counts; what earlier ones say does not. And the number of the newest.
  std::uint64_t link_ = 0;
  std::uint64_t links_ = 0;
  std::shared_ptr<port::Connection> connection_;
  /// Where it goes, and whose server is there.
  std::string place_;
  ClusterId cluster_;
  /// From that server's greeting.
  std::uint64_t features_ = 0;
  /// The next to be tried, and tries without success.
  std::size_t address_ = 0;
  std::uint32_t failures_ = 0;
  Error last_error_;
  std::minstd_rand random_;

  /// Whether `principal_` is known.
  bool has_logged_in_ = false;
  ServerHealth health_;
  ServerSearch search_;

  Named named_;
  Way way_;
  /// Where no way was found of late, and until when none is looked for.
  std::set<std::string> in_vain_;
  SteadyTime stays_until_;

  Calls calls_;
  /// What sends hold in memory for which nobody blocks.
  std::uint64_t waiting_bytes_ = 0;
  std::uint64_t next_call_ = 1;
  /// Numbers of calls that are to be sent. Those that need a number of the session wait for it too.
  std::deque<std::uint64_t> plain_;
  std::deque<std::uint64_t> to_number_;
  /// Calls that went out and that the server is to end.
  std::vector<port::CancelCall> to_cancel_;
  /// Who was asked did not serve these calls' shards: until when nothing is asked there, and what waits.
  std::array<SteadyTime, shard_count> rest_until_{};
  std::vector<std::uint64_t> resting_;
  SteadyTime rest_ends_at_ = SteadyTime::never();
  /// A send was refused on this connection, which takes none any more (`node::PassingWay`).
  SteadyTime renew_at_ = SteadyTime::never();
  bool sending_ = false;
  /// Held while requests are read to be sent: what is handed back is not read any more. Taken before
  /// `mutex_`.
  std::mutex reading_;
  OwnSession session_;
  /// Sessions before that one, which are still to be closed.
  std::vector<SessionId> old_sessions_;
  /// Attempt ids of this client begin with it.
  std::string attempt_prefix_;

  ServerTime server_time_;
  SteadyTime heard_at_;
  /// By this connection, when it was last looked at: a large answer takes long.
  std::uint64_t received_bytes_ = 0;
  std::size_t unsent_bytes_ = 0;
  SteadyTime pinged_at_;

  std::multimap<SteadyTime, std::shared_ptr<node::Request>> timers_;
  SteadyTime next_deadline_ = SteadyTime::never();
  SteadyTime dial_at_ = SteadyTime::never();
  SteadyTime armed_at_ = SteadyTime::never();
};

}  // namespace peerq::remote
