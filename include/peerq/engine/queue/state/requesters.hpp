#pragma once
// Who made the requests whose outcomes are kept (S77).
#include "peerq/base/header_begin.ipp"

#include <cstdint>
#include <iterator>
#include <map>
#include <optional>

#include "peerq/base/ids.hpp"

namespace peerq::engine {
inline namespace v1 {
namespace detail {

/// The requesters that this engine has seen in the entries that it applied, for the outcomes that are stored
/// without one. They are in no table, so they must not affect the result of an entry. The ids of a lane rise,
/// so consecutive requests of one user share a *run*, and a queue that only its owner uses needs one run for
/// each lane.
class Requesters {
 public:
  void add(MessageId id, PrincipalId requester) {
    const auto run = run_of(runs_, id);
    if (run != runs_.end() && run->second.requester == requester) {
      ++run->second.kept;
    } else {
      runs_.emplace(id, Run{requester, 1});
    }
  }

  void remove(MessageId id) {
    const auto run = run_of(runs_, id);
    if (run != runs_.end() && --run->second.kept == 0) runs_.erase(run);
  }

  /// The outcome of `id` must be kept. Returns nothing if the request is older than this object.
  std::optional<PrincipalId> find(MessageId id) const {
    const auto run = run_of(runs_, id);
    if (run == runs_.end()) return std::nullopt;
    return run->second.requester;
  }

 private:
  struct Run {
    PrincipalId requester;
    /// How many of its outcomes are still kept.
    std::uint64_t kept = 0;
  };

  /// The last run of the same lane that begins at or before `id`.
  template <class Runs>
  static auto run_of(Runs& runs, MessageId id) -> decltype(runs.end()) {
    const auto after = runs.upper_bound(id);
    if (after == runs.begin()) return runs.end();
    const auto run = std::prev(after);
    const bool is_same_lane =
        run->first.incarnation == id.incarnation && run->first.sequence.lane() == id.sequence.lane();
    return is_same_lane ? run : runs.end();
  }

  /// By the id of their first request.
  std::map<MessageId, Run> runs_;
};

}  // namespace detail
}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
