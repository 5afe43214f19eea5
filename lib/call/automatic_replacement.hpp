#pragma once
// When a peer joins with `auto_join` at the address of a former peer (its predecessor), a member proposes the
// command that replaces the predecessor. The leader checks this automatic replacement more strictly than one
// that an administrator asks for (R39).
//
// The command is marked as automatic by clearing `votes`. The engine ignores that field in a replacement.

#include "peerq/engine/commands/command.hpp"

namespace peerq::node {

inline engine::ChangeMembers automatic_replacement_of(PeerId predecessor) noexcept {
  return {.verb = engine::MemberVerb::replace, .peer = predecessor, .votes = false};
}

inline bool is_automatic_replacement(const engine::ChangeMembers& change) noexcept {
  return change.verb == engine::MemberVerb::replace && !change.votes;
}

}  // namespace peerq::node
