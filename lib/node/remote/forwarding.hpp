#pragma once
// Defines the feature bits that the handshake negotiates in addition to `port::features_supported`, and the
// reserved call numbers with which a client or a forwarding peer controls its connection.

#include <cstdint>

#include "peerq/port/handshake.hpp"

namespace peerq::remote {

/// Feature bit: the server accepts `restart_forwarding`. To start over at a server without this bit, a
/// forwarding peer needs a new connection.
inline constexpr std::uint64_t feature_restart_forwarding = 16;
static_assert((feature_restart_forwarding & port::features_supported) == 0);

/// Feature bit: a send can name the parts of a spread queue that it avoids, and the server may suggest parts
/// to avoid (see `PartAvoidance`).
inline constexpr std::uint64_t feature_avoided_parts = 32;
static_assert((feature_avoided_parts & port::features_supported) == 0);

/// Feature bit: the server supports `engine::SpreadQueue`, the `monitor` right, imported messages that carry
/// their history (`MessagePast`), and the query for a schedule's message.
inline constexpr std::uint64_t feature_spreading = 64;
static_assert((feature_spreading & port::features_supported) == 0);

/// Feature bit, used only in a hello: if the dialling member reaches a server of another cluster, the member
/// will prove that it has the cluster key before the server refuses it (R41).
inline constexpr std::uint64_t feature_rival_login = 128;
static_assert((feature_rival_login & port::features_supported) == 0);

/// Feature bit: the server reads the list of numbered queue options, and refuses any option that it does not
/// know. If a client without this bit updates a queue, the numbered options stay unchanged.
/// A server with this bit also supports topics, `engine::CancelRunning`, and the deduplication ids of
/// schedules.
inline constexpr std::uint64_t feature_numbered_options = 256;
static_assert((feature_numbered_options & port::features_supported) == 0);

/// Feature bit: the server supports the queries `readiness`, `metrics`, `confirm_clock` and `bridges`. A
/// server without this bit would drop the connection if it received such a query.
inline constexpr std::uint64_t feature_monitoring = 512;
static_assert((feature_monitoring & port::features_supported) == 0);

/// Feature bit: the server supports `engine::LaneScan` and `engine::ResolveDeadLetters`. A server without
/// this bit would silently ignore the `LaneScan` in a query.
inline constexpr std::uint64_t feature_dead_letter_search = 1024;
static_assert((feature_dead_letter_search & port::features_supported) == 0);

/// Feature bit: the server supports the commands of entry version 9, such as sends with a unique key, and the
/// related queries.
inline constexpr std::uint64_t feature_entry_version_9 = 2048;
static_assert((feature_entry_version_9 & port::features_supported) == 0);

/// Feature bit: the server is not part of a cluster, so its clients have no other server to fail over to.
inline constexpr std::uint64_t feature_lone_server = std::uint64_t{1} << 12;
static_assert((feature_lone_server & port::features_supported) == 0);

/// Feature bit, used only in a hello: if the dialling peer authenticates but is not a member, the server
/// sends it a welcome with an empty list of members before refusing it (`PeerAuthenticator::exclusion`).
inline constexpr std::uint64_t feature_exclusion = std::uint64_t{1} << 13;
static_assert((feature_exclusion & port::features_supported) == 0);

/// Feature bit: the server knows `engine::RetryNow`.
inline constexpr std::uint64_t feature_early_retries = std::uint64_t{1} << 14;
static_assert((feature_early_retries & port::features_supported) == 0);

/// A reserved call number. A forwarding peer sends it in a `CancelCall` to start over on a connection whose
/// calls have all been answered. The server then treats the following calls as if they came on a new
/// connection. No forwarded call has this number.
inline constexpr std::uint64_t restart_forwarding = 0;

/// A reserved call number. A client sends it in a `CancelCall` to make the server stop skipping the client's
/// calls. No call has this number.
///
/// The first attempt of a coalesced send is tentative: if its messages must not be coalesced, a server with
/// `feature_entry_version_9` skips it, which means that the server answers it without executing it. The
/// server also skips all later calls of the connection, because they would overtake that send. When this
/// number arrives, the server answers it like a skipped call, and stops skipping.
inline constexpr std::uint64_t resume_calls = ~std::uint64_t{0};

}  // namespace peerq::remote
