#pragma once
// The first messages of a connection: Hello, Greeting, Login, then Welcome or Refusal. See protocol.hpp.
#include "peerq/base/header_begin.ipp"

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "peerq/base/errc.hpp"
#include "peerq/base/ids.hpp"
#include "peerq/base/result.hpp"
#include "peerq/base/time.hpp"
#include "peerq/port/membership.hpp"

namespace peerq::port {

/// The protocol versions that this library supports.
inline constexpr std::uint16_t protocol_version_min = 1;
inline constexpr std::uint16_t protocol_version_max = 1;

using Nonce = std::array<std::byte, 32>;

/// The client's first frame.
struct Hello {
  std::uint16_t version_min = protocol_version_min;
  std::uint16_t version_max = protocol_version_max;
  std::uint64_t features = 0;        ///< supported by the client; the greeting has the common ones
  std::optional<ClusterId> cluster;  ///< the cluster that the client requires; unset = any
  Nonce nonce{};
};

/// The server's first frame.
struct Greeting {
  /// The version that both sides use from now on.
  std::uint16_t version = protocol_version_max;
  std::uint64_t features = 0;
  ClusterId cluster;
  PeerId peer;
  Nonce nonce{};
};

enum class LoginMethod : std::uint8_t {
  none,      ///< relies on the identity that the transport has verified
  password,  ///< `proof` is the password
  key,       ///< `proof` is an Ed25519 signature over both hellos and the channel
  peer       ///< a cluster member; `proof` is a signature with the cluster key, if required
};

struct Login {
  LoginMethod method = LoginMethod::none;
  std::string user;
  std::string proof;
  /// Set only with `LoginMethod::peer`.
  PeerId peer = {};
  /// Set only by a peer that joins without an administrator, or that calls a founder: its own address.
  std::string joining_address = {};
};

struct Welcome {
  PrincipalId principal;
  /// The server's monotonic clock; see `Pong`.
  SteadyTime now;
  /// Sent only to a peer: the server's own proof, and the cluster members that the server knows.
  std::string proof = {};
  std::vector<Server> peers = {};
  LogIndex peers_as_of = {};  ///< the log entry that lists `peers`
  /// Sent only to a member: the addresses of the cluster's founders, as far as the server knows them.
  std::vector<std::string> founders = {};
  /// Sent only to a joining peer: the server's cluster, and whether the server reaches most of its voters.
  std::optional<ClusterId> cluster = {};
  bool has_quorum = false;
};

/// The last frame before the connection ends.
struct Refusal {
  Error error;
};

}  // namespace peerq::port

#include "peerq/base/header_end.ipp"
