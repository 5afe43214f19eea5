#pragma once
// The release before the last, with which this version does not work (S53).

#include "stage.hpp"

namespace peerq::upgrade {

/// Lets each version meet the other as a client, on a directory that the other hosts, and as a peer. Throws
/// unless each meeting ends with `version_mismatch` and the upgrade step, and leaves the messages as they
/// were. At the end, a stopped cluster of `refused` must start on this version.
void run_refusal_trial(const std::string& directory, const Version& refused, const Version& current);

}  // namespace peerq::upgrade
