#pragma once
// Conditions on catalog changes. The leader checks them when it builds an entry, so they are not in the log
// and peers of every version apply the same commands.
//
// A change that was applied before (`AppliedChanges`), or may have been, is proposed only if it changes
// nothing: another caller may have reverted it since.
//
// A change whose condition does not hold, or cannot be decided because an earlier change of the same queue,
// user or membership is not applied yet, takes a tick's place in the entry. Once that entry is applied, the
// change is refused or admitted again.

#include <cstdint>

#include "peerq/base/errc.hpp"
#include "peerq/base/time.hpp"
#include "peerq/port/state_machine.hpp"

namespace peerq::node {

struct EntryUnderWay;
struct Request;
struct Shard;

struct CatalogGuard {
  /// The queue is updated only if it still has this version; 0 = any.
  std::uint64_t expected_version = 0;
  /// An earlier attempt may have been applied.
  bool repeated = false;
  /// No attempt was sent before this time; 0 = unknown.
  SteadyTime first_sent_at;
  /// Set by the leader: the request's entry has a tick instead of its command.
  bool skipped = false;

  bool is_set() const noexcept { return expected_version != 0 || repeated; }
};

/// Whether the request is a catalog change that could revert a later one if it were applied twice.
bool can_undo_later_change(const Request& request);

/// Whether the request gets an id when it is sent to a server, so that a second copy is recognised.
bool has_change_id(const Request& request);

/// Checks the request's condition, if it has one, against the applied catalog. **Errors** in_use.
Error check_guard(const Request& request, port::CatalogMachine& catalog, const Shard& shard);

/// Whether the condition is certain to hold when the request is applied as the next command of `entry`.
bool may_propose_change(const Request& request, port::CatalogMachine& catalog, const Shard& shard,
                        const EntryUnderWay& entry);

}  // namespace peerq::node
