#pragma once
// The command with which a member replaces the predecessor of a peer that joins by itself. The leader checks
// it more strictly than an administrator's replacement (R39).
//
// It is marked by clearing `votes`, which a replacement does not use, so all versions apply it alike.

#include "peerq/engine/commands/command.hpp"

namespace peerq::node {

inline engine::ChangeMembers automatic_replacement_of(PeerId predecessor) noexcept {
  return {.verb = engine::MemberVerb::replace, .peer = predecessor, .votes = false};
}

inline bool is_automatic_replacement(const engine::ChangeMembers& change) noexcept {
  return change.verb == engine::MemberVerb::replace && !change.votes;
}

}  // namespace peerq::node
