#pragma once
// Who belongs to the cluster, as far as it is known here.

#include <cstdint>
#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <vector>

#include "peerq/base/ids.hpp"
#include "peerq/port/membership.hpp"

namespace peerq::remote {

/// What the log of this peer says, and what others said when they let it in. A peer that was away may know
/// none of those who lead by now: without the others' word it would turn away who could tell it.
/// **Thread** any.
class KnownPeers {
 public:
  /// The log's word, as far as it is committed. Who was in it before and no longer is has left, whatever
  /// others said. `index`: of the entry that says it; 0 = unknown.
  void set_committed(const std::vector<port::Server>& peers, LogIndex index = {});
  /// What `from` has in its log; also this peer's own, committed or not. Replaces what it said before. A list
  /// that is older than this log's says nothing: who is in it alone may have left.
  void set_reported(PeerId from, std::vector<port::Server> peers, LogIndex index = {});

  /// The log's word.
  port::Membership committed() const;
  /// Everybody, each once.
  std::vector<port::Server> all() const;
  std::optional<port::Server> find(PeerId peer) const;
  bool has(PeerId peer) const;

  /// What another peer said when this one came to it; none: there is no connection.
  enum class LoginResult : std::uint8_t { none, accepted, rejected };
  void set_login_result(PeerId peer, LoginResult result);
  /// Somebody turns this peer away, and nobody lets it in: it has left, whatever its own log says. That may
  /// never hear of it. Also when half of the voters do: others that have left would let it in.
  bool is_outsider() const;
  /// The log has named others beside this peer: that of a new one does not before it is taken in.
  bool was_member() const;

  /// `welcome` is called whenever a peer was let in here: it is there, so it can be reached too.
  void set_login_callback(std::function<void(PeerId)> callback);
  void notify_login(PeerId peer) const;

 private:
  bool is_outdated(const port::Membership& report) const noexcept;
  const port::Server* look_up(PeerId peer) const;

  mutable std::mutex mutex_;
  port::Membership committed_;
  bool was_member_ = false;
  std::map<PeerId, port::Membership> reported_;
  /// No id comes back (S51).
  std::set<PeerId> removed_;
  std::map<PeerId, LoginResult> login_results_;
  std::function<void(PeerId)> login_callback_;
};

}  // namespace peerq::remote
