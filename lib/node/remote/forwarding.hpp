#pragma once
// What a server agrees on with a peer that forwards calls, and with a client about routing.

#include <cstdint>

#include "peerq/port/handshake.hpp"

namespace peerq::remote {

/// Feature bit: a forwarding peer can `restart_forwarding`. Other servers need a new connection.
inline constexpr std::uint64_t feature_restart_forwarding = 16;
static_assert((feature_restart_forwarding & port::features_supported) == 0);

/// Feature bit: sends can name parts to avoid, and a server may suggest some (`PartAvoidance`).
inline constexpr std::uint64_t feature_avoided_parts = 32;
static_assert((feature_avoided_parts & port::features_supported) == 0);

/// Feature bit: the server knows `engine::SpreadQueue`, the `monitor` right, imported pasts, and the query
/// for a schedule's message.
inline constexpr std::uint64_t feature_spreading = 64;
static_assert((feature_spreading & port::features_supported) == 0);

/// Feature bit, only in a hello: a member that is greeted by another cluster proves that it has the cluster
/// key before it is refused (R41).
inline constexpr std::uint64_t feature_rival_login = 128;
static_assert((feature_rival_login & port::features_supported) == 0);

/// Feature bit: the server reads the list of numbered queue options, and refuses those that it does not know.
/// An update from a client without this bit leaves those options as they are.
/// Such a server also knows topics, `engine::CancelRunning`, and the deduplication ids of schedules.
inline constexpr std::uint64_t feature_numbered_options = 256;
static_assert((feature_numbered_options & port::features_supported) == 0);

/// Feature bit: the server knows the queries `readiness`, `metrics`, `confirm_clock` and `bridges`. Others
/// would drop the connection.
inline constexpr std::uint64_t feature_monitoring = 512;
static_assert((feature_monitoring & port::features_supported) == 0);

/// Feature bit: the server knows `engine::LaneScan`, which others would ignore, and
/// `engine::ResolveDeadLetters`.
inline constexpr std::uint64_t feature_dead_letter_search = 1024;
static_assert((feature_dead_letter_search & port::features_supported) == 0);

/// Feature bit: the server knows the commands of entry version 9, such as sends with a unique key, and the
/// queries that belong to them.
inline constexpr std::uint64_t feature_entry_version_9 = 2048;
static_assert((feature_entry_version_9 & port::features_supported) == 0);

/// Feature bit: the server is no peer of a cluster, so no other server could take over its clients.
inline constexpr std::uint64_t feature_lone_server = std::uint64_t{1} << 12;
static_assert((feature_lone_server & port::features_supported) == 0);

/// Feature bit, only in a hello: a peer that is refused because it is not a member first gets a welcome
/// without members, if it has authenticated (`PeerAuthenticator::exclusion`).
inline constexpr std::uint64_t feature_exclusion = std::uint64_t{1} << 13;
static_assert((feature_exclusion & port::features_supported) == 0);

/// Feature bit: the server knows `engine::RetryNow`.
inline constexpr std::uint64_t feature_early_retries = std::uint64_t{1} << 14;
static_assert((feature_early_retries & port::features_supported) == 0);

/// The number in a `CancelCall` with which a peer starts over on a connection whose calls are all answered.
/// The server then treats the next calls as those of a new connection. No forwarded call has this number.
inline constexpr std::uint64_t restart_forwarding = 0;

/// The number in a `CancelCall` with which a client ends the skipping of its calls. No call has this number.
///
/// A server with `feature_entry_version_9` skips a tentative send whose messages must not be coalesced. It
/// also skips all later calls of the connection, which would otherwise overtake that send, and finally this
/// number.
inline constexpr std::uint64_t resume_calls = ~std::uint64_t{0};

}  // namespace peerq::remote
