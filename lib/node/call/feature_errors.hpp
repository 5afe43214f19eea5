#pragma once
// Builds the errors for a feature that cannot be used yet, because a member of the cluster runs an older
// version or has not reported its version (S53).

#include <string>

#include "peerq/base/errc.hpp"
#include "peerq/engine/commands/traits.hpp"

namespace peerq::node {

inline Error unsupported_feature_error(const engine::Feature& feature, const std::string& reason) {
  return {errc::not_supported,
          std::string(feature.name) + " need a version that supports them on every peer, but " + reason};
}

inline Error older_member_error(const engine::Feature& feature, const std::string& member) {
  return unsupported_feature_error(feature, member + " has reported an older one; upgrade it");
}

inline Error silent_member_error(const engine::Feature& feature, const std::string& member) {
  return unsupported_feature_error(feature, member + " has not reported its version; start or remove it");
}

}  // namespace peerq::node
