#pragma once
// Defines the feature bits that the handshake negotiates in addition to `port::features_supported`, and the
// reserved call numbers with which a client or a forwarding peer controls its connection.

#include <cstdint>

#include "peerq/port/handshake.hpp"

namespace peerq::remote {

/// Feature bit: the server accepts the reserved call number `restart_forwarding` (see below). If a server
/// lacks this bit, a forwarding peer needs a new connection to resend its refused sends.
inline constexpr std::uint64_t feature_restart_forwarding = 16;
static_assert((feature_restart_forwarding & port::features_supported) == 0);

/// Feature bit: a send can name parts of a spread queue that must not get its messages, and the server may
/// suggest such parts to the client (see `PartAvoidance`).
inline constexpr std::uint64_t feature_avoided_parts = 32;
static_assert((feature_avoided_parts & port::features_supported) == 0);

/// Feature bit: the server supports `engine::SpreadQueue`, the `monitor` right, imported messages that carry
/// their history (`MessagePast`), and the query for a schedule's message.
inline constexpr std::uint64_t feature_spreading = 64;
static_assert((feature_spreading & port::features_supported) == 0);

/// Feature bit, used only in a hello: a member offers to prove that it has the cluster key, even if the
/// server turns out to belong to another cluster. Such a server still refuses the member. But a valid proof
/// tells it that two clusters have the same key, which means that the cluster was formed twice (R41).
inline constexpr std::uint64_t feature_rival_login = 128;
static_assert((feature_rival_login & port::features_supported) == 0);

/// Feature bit: the server supports numbered queue options, which are sent as a list in which a number
/// identifies each option. The server refuses an option whose number it does not know. If a client without
/// this bit updates a queue, the queue's numbered options stay unchanged.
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

/// Feature bit: the server supports the commands that need version 9 of the log entry format, such as sends
/// with a unique key, and the related queries.
inline constexpr std::uint64_t feature_entry_version_9 = 2048;
static_assert((feature_entry_version_9 & port::features_supported) == 0);

/// Feature bit: the server is not part of a cluster, so its clients have no other server to fail over to.
inline constexpr std::uint64_t feature_lone_server = std::uint64_t{1} << 12;
static_assert((feature_lone_server & port::features_supported) == 0);

/// Feature bit, used only in a hello: the dialling peer wants to be told explicitly if it is not a member. A
/// plain refusal is ambiguous, because it could also mean that the peer's key is wrong. If the peer has the
/// right key but is not a member, the server sends a welcome with an empty list of members before the refusal
/// (`PeerAuthenticator::exclusion`).
inline constexpr std::uint64_t feature_exclusion = std::uint64_t{1} << 13;
static_assert((feature_exclusion & port::features_supported) == 0);

/// Feature bit: the server knows `engine::RetryNow`.
inline constexpr std::uint64_t feature_early_retries = std::uint64_t{1} << 14;
static_assert((feature_early_retries & port::features_supported) == 0);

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
/// A client may coalesce several sends into one call, but the queue's current options may forbid that. A
/// server with `feature_entry_version_9` checks the options, unless the call is a retry. If they forbid
/// coalescing, the server *skips* the call: it answers the call without executing it. The server then skips
/// all later calls of the connection too, because they would overtake the skipped sends. When the
/// `CancelCall` with this number arrives, the server stops skipping, and confirms that with a "skipped"
/// answer for this number.
inline constexpr std::uint64_t resume_calls = ~std::uint64_t{0};

}  // namespace peerq::remote
