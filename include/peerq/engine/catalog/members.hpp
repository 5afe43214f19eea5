#pragma once
// Applies a membership change to the desired membership. The proposer uses it to check a change in advance,
// and the catalog to apply it.
//
// Invariants: addresses and ids are distinct, and a peer that was removed cannot rejoin on its own (S51).
#include "peerq/base/header_begin.ipp"

#include <algorithm>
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

  Error insert(MemberRow row) {
    if (members_.size() >= limits::peers_max) return limit_reached(limits::peers_max, "peers");
    members_.push_back({std::string(command_.address), row});
    return {};
  }

  /// Idempotent.
  Error add() {
    if (Error error = validate_peer_address(command_.address); error.code != errc::ok) return error;
    const MemberInfo* const existing = find_by_address(command_.address);
    const MemberRow row{
        .peer = {}, .votes = command_.votes, .replaces = {}, .holds_shards = command_.holds_shards};
    if (existing == nullptr) return insert(row);
    const bool is_same = existing->row.votes == row.votes && existing->row.holds_shards == row.holds_shards;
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
                        .holds_shards = old->row.holds_shards};
    if (existing == old) return old->row = row, Error();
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
