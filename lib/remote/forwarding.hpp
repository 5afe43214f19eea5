#pragma once
// Defines the feature bits that the handshake negotiates, and the reserved call numbers with which a client
// or a forwarding peer controls its connection.

#include <cstdint>
#include <string>

#include "peerq/base/errc.hpp"

namespace peerq::remote {

/// Every release speaks protocol version 1, so a bit tells them apart. Each dialler asks for both of these,
/// because a greeting has only the bits of the hello. It requires the first.
inline constexpr std::uint64_t feature_last_release = std::uint64_t{1} << 15;
inline constexpr std::uint64_t feature_this_release = std::uint64_t{1} << 18;
/// The bit that the last release requires of its partners. This release only sends and echoes it.
inline constexpr std::uint64_t feature_release_before_last = std::uint64_t{1} << 14;
inline constexpr std::uint64_t features_of_releases =
    feature_release_before_last | feature_last_release | feature_this_release;

/// The error for a partner without `feature_last_release`.
inline Error older_release_error(const std::string& partner) {
  return {errc::version_mismatch, partner +
                                      " runs a peerq release before 0.6.0, which is too old; upgrade it to "
                                      "0.6.0 or later, and a running cluster to 0.6.0 first"};
}

/// Feature bit: a send can name parts of a spread queue that must not get its messages, and the server may
/// suggest such parts to the client (see `PartAvoidance`).
inline constexpr std::uint64_t feature_avoided_parts = 32;

/// Feature bit, used only in a hello: a member offers to prove that it has the cluster key, even if the
/// server turns out to belong to another cluster. Such a server still refuses the member. But a valid proof
/// tells it that two clusters have the same key, which means that the cluster was formed twice (R41).
inline constexpr std::uint64_t feature_rival_login = 128;

/// Feature bit: the server is not part of a cluster, so its clients have no other server to fail over to.
inline constexpr std::uint64_t feature_lone_server = std::uint64_t{1} << 12;

/// Feature bit, used only in a hello: the dialling peer wants to be told explicitly if it is not a member. A
/// plain refusal is ambiguous, because it could also mean that the peer's key is wrong. If the peer has the
/// right key but is not a member, the server sends a welcome with an empty list of members before the refusal
/// (`PeerAuthenticator::exclusion`).
inline constexpr std::uint64_t feature_exclusion = std::uint64_t{1} << 13;

/// Feature bit, used only in a hello, with `feature_rival_login`: the dialler is calling a founder of its
/// cluster, and expects no member at this address (`FounderCalls`).
inline constexpr std::uint64_t feature_founder_call = std::uint64_t{1} << 16;

/// Feature bit, used only in a hello, with `feature_founder_call`: the dialler reaches most of its cluster's
/// voters.
inline constexpr std::uint64_t feature_has_quorum = std::uint64_t{1} << 17;

/// A reserved call number. No forwarded call has this number.
///
/// Once a server has refused a forwarded send, it refuses all later sends on that connection, because they
/// would overtake the refused send. To use the connection again, the forwarding peer waits until all its
/// calls are answered, and then sends a `CancelCall` with this number. The server treats the following calls
/// as if they came on a new connection.
inline constexpr std::uint64_t restart_forwarding = 0;

/// A reserved call number. A client sends it in a `CancelCall` to make the server stop skipping the client's
/// calls. No call has this number.
///
/// A client may coalesce several sends into one call, but the queue's current options may forbid that. The
/// server checks the options, unless the call is a retry. If they forbid
/// coalescing, the server *skips* the call: it answers the call without executing it. The server then skips
/// all later calls of the connection too, because they would overtake the skipped sends. When the
/// `CancelCall` with this number arrives, the server stops skipping, and confirms that with a "skipped"
/// answer for this number.
inline constexpr std::uint64_t resume_calls = ~std::uint64_t{0};

}  // namespace peerq::remote
