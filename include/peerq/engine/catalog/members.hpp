#pragma once
// Applies a membership change to the desired membership. The proposer uses it to check a change in advance,
// and the catalog to apply it.
//
// Invariants: addresses and ids are distinct, and a peer that was removed cannot rejoin on its own (S51).
#include "peerq/base/header_begin.ipp"

#include <algorithm>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "peerq/base/errc.hpp"
#include "peerq/base/limits.hpp"
#include "peerq/engine/commands/command.hpp"
#include "peerq/engine/commands/query.hpp"
#include "peerq/engine/wording.hpp"

namespace peerq::engine {
inline namespace v1 {

/// Accepts printable text of the form `scheme://rest`. **Errors** invalid_argument.
inline Error validate_peer_address(std::string_view address) {
  const bool is_valid =
      address.size() <= limits::peer_address_size_max && address.find("://") > 0 &&
      address.find("://") < address.size() - std::min<std::size_t>(address.size(), 3) &&
      std::all_of(address.begin(), address.end(), [](char c) { return c > ' ' && c <= '~'; });
  if (is_valid) return {};
  return {errc::invalid_argument,
          in_quotes(address) + " is not a valid peer address; use a form such as tls://host:port"};
}

/// Accepts an empty name, which means no zone, and printable ASCII without spaces.
/// **Errors** invalid_argument.
inline Error validate_peer_zone(std::string_view zone) {
  const auto is_printable = [](char c) { return c > ' ' && c <= '~'; };
  if (zone.size() <= limits::peer_zone_size_max && std::ranges::all_of(zone, is_printable)) return {};
  return {errc::invalid_argument, in_quotes(zone) + " is not a valid zone; use up to " +
                                      std::to_string(limits::peer_zone_size_max) +
                                      " printable ASCII characters without spaces"};
}

/// Empty if the peer has no zone or is not among `members`.
inline std::string_view zone_of(std::span<const MemberInfo> members, PeerId peer) noexcept {
  for (const MemberInfo& member : members) {
    if (member.row.peer == peer) return member.row.zone;
  }
  return {};
}

/// Whether two different peers are lost together. A peer without a zone shares it with no other.
constexpr bool is_same_zone(std::string_view one, std::string_view other) noexcept {
  return !one.empty() && one == other;
}

namespace detail {

class MemberChange {
 public:
  MemberChange(const ChangeMembers& command, std::vector<MemberInfo>& members)
      : command_(command), members_(members) {}

  Error apply() {
    switch (command_.verb) {
      case MemberVerb::add: return add();
      case MemberVerb::claim: return claim();
      case MemberVerb::replace: return replace();
      case MemberVerb::remove: return remove();
      case MemberVerb::promote: return change([](MemberRow& row) { row.votes = true; });
      case MemberVerb::drain: return change([](MemberRow& row) { row.drained = true; });
      case MemberVerb::resume: return change([](MemberRow& row) { row.drained = false; });
      case MemberVerb::lead: return change([](MemberRow&) {});
      case MemberVerb::begin: return {};
      case MemberVerb::set_zone: return set_zone();
      case MemberVerb::pass_vote: return pass_vote();
    }
    return invalid("unknown kind of membership change");
  }

 private:
  static Error invalid(std::string detail) { return {errc::invalid_argument, std::move(detail)}; }
  static std::string text_of(PeerId peer) { return std::to_string(peer.value); }

  MemberInfo* find_by_address(std::string_view address) {
    const auto found = std::find_if(members_.begin(), members_.end(),
                                    [&](const MemberInfo& member) { return member.address == address; });
    return found == members_.end() ? nullptr : &*found;
  }
  MemberInfo* find_by_id(PeerId peer) {
    const auto matches = [&](const MemberInfo& member) { return member.row.peer == peer; };
    const auto found = std::find_if(members_.begin(), members_.end(), matches);
    return found == members_.end() || peer == PeerId(0) ? nullptr : &*found;
  }
  /// The member that is to replace `peer`. A peer replaced at its own address has only this row.
  MemberInfo* find_replacement(PeerId peer) {
    const auto matches = [&](const MemberInfo& member) { return member.row.replaces == peer; };
    const auto found = std::find_if(members_.begin(), members_.end(), matches);
    return found == members_.end() ? nullptr : &*found;
  }

  template <class Change>
  Error change(Change change) {
    MemberInfo* const member = find_by_id(command_.peer);
    if (member == nullptr) return invalid("the cluster has no peer " + text_of(command_.peer));
    change(member->row);
    return {};
  }

  Error insert(const MemberRow& row) {
    if (members_.size() >= limits::peers_max) return limit_reached(limits::peers_max, "peers");
    members_.push_back({std::string(command_.address), row});
    return {};
  }

  /// Idempotent.
  Error add() {
    if (Error error = validate_peer_address(command_.address); error.code != errc::ok) return error;
    const MemberInfo* const existing = find_by_address(command_.address);
    const MemberRow row{.peer = {},
                        .votes = command_.votes,
                        .replaces = {},
                        .holds_shards = command_.holds_shards,
                        .is_reserve = command_.is_reserve};
    if (existing == nullptr) return insert(row);
    // A reserve may have been promoted since.
    const bool is_same = (existing->row.is_reserve && row.is_reserve) ||
                         (existing->row.votes == row.votes && existing->row.holds_shards == row.holds_shards);
    if (is_same && existing->row.replaces == PeerId(0)) return {};
    return invalid("the cluster already has a peer at " + existing->address +
                   "; promote, replace or remove it");
  }

  Error claim() {
    MemberInfo* const member = find_by_address(command_.address);
    if (member == nullptr)
      return {errc::peer_rejected,
              "no peer was added to the cluster at " + std::string(command_.address) + "; add it first"};
    if (member->row.peer == command_.peer && command_.peer != PeerId(0)) return {};
    const bool is_known = command_.peer == PeerId(0) || find_by_id(command_.peer) != nullptr ||
                          find_replacement(command_.peer) != nullptr;
    if (member->row.peer != PeerId(0) || is_known) {
      return {errc::peer_rejected,
              "peer " + text_of(member->row.peer) + " is already registered at " + member->address +
                  "; a peer that lost its data can only rejoin under a new id, so replace it"};
    }
    const PeerId replaced = member->row.replaces;
    member->row.peer = command_.peer;
    member->row.replaces = {};
    if (replaced != PeerId(0))
      std::erase_if(members_, [&](const MemberInfo& other) { return other.row.peer == replaced; });
    return {};
  }

  /// Idempotent, even after the replacement has completed.
  Error replace() {
    if (Error error = validate_peer_address(command_.address); error.code != errc::ok) return error;
    MemberInfo* const existing = find_by_address(command_.address);
    MemberInfo* const old = find_by_id(command_.peer);
    const bool is_done = existing != nullptr && (old == nullptr || existing->row.replaces == command_.peer);
    if (is_done && command_.peer != PeerId(0)) return {};
    if (old == nullptr) return invalid("the cluster has no peer " + text_of(command_.peer));
    if (const MemberInfo* const replacement = find_replacement(command_.peer)) {
      return invalid("peer " + text_of(command_.peer) + " is already being replaced by a new peer at " +
                     replacement->address + "; remove that address first");
    }
    const MemberRow row{.peer = {},
                        .votes = old->row.votes,
                        .replaces = command_.peer,
                        .holds_shards = old->row.holds_shards,
                        .is_reserve = old->row.is_reserve};
    if (existing == old) {
      old->row = row;
      return Error();
    }
    if (existing != nullptr) return invalid("the cluster already has a peer at " + existing->address);
    return insert(row);
  }

  /// A member that has not joined has no id and is removed by address. A pending replacement of the removed
  /// peer becomes an ordinary new member.
  Error remove() {
    const bool by_address = command_.peer == PeerId(0);
    const MemberInfo* member = by_address ? find_by_address(command_.address) : find_by_id(command_.peer);
    if (member == nullptr && !by_address) member = find_replacement(command_.peer);
    if (member == nullptr) {
      return invalid("the cluster has no peer " +
                     (by_address ? "at " + std::string(command_.address) : text_of(command_.peer)));
    }
    const PeerId gone = member->row.peer;
    const std::string address = member->address;
    std::erase_if(members_, [&](const MemberInfo& one) { return one.address == address; });
    for (MemberInfo& other : members_) {
      if (gone != PeerId(0) && other.row.replaces == gone) other.row.replaces = {};
    }
    return {};
  }

  Error set_zone() {
    if (Error error = validate_peer_zone(command_.zone); error.code != errc::ok) return error;
    return change([this](MemberRow& row) { row.zone = command_.zone; });
  }

  /// The former voter keeps its replicas, and takes the place of a reserve.
  Error pass_vote() {
    MemberInfo* const from = find_by_id(command_.peer);
    MemberInfo* const to = find_by_address(command_.address);
    if (from == nullptr || !from->row.votes || to == nullptr || to->row.votes || to->row.peer == PeerId(0))
      return invalid("a vote can pass only from a voter to a learner that has joined");
    from->row.votes = false;
    from->row.holds_shards = true;
    from->row.is_reserve = from->row.is_reserve || to->row.is_reserve;
    to->row.votes = true;
    return {};
  }

  const ChangeMembers& command_;
  std::vector<MemberInfo>& members_;
};

}  // namespace detail

/// Applies the change to `members`, which stay unchanged on an error.
/// **Errors** invalid_argument, limit_exceeded; claim: peer_rejected.
inline Error apply_change(const ChangeMembers& command, std::vector<MemberInfo>& members) {
  std::vector<MemberInfo> changed = members;
  if (changed.empty() || command.verb == MemberVerb::begin) {
    changed.clear();
    for (const PresentMember& one : command.present) {
      changed.push_back({std::string(one.address), {.peer = one.peer, .votes = one.votes, .replaces = {}}});
    }
  }
  Error error = detail::MemberChange(command, changed).apply();
  if (error.code == errc::ok) members = std::move(changed);
  return error;
}

}  // namespace v1
}  // namespace peerq::engine

#include "peerq/base/header_end.ipp"
