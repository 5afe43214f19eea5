#pragma once
// The transport interface: connections that carry ordered frames between two processes, two threads, or two
// parts of a simulation. The implementations are in transports/{inproc,shm,tcp}. All pass
// peerq/testkit/transport_conformance.hpp, which you can also run on yours (examples/own_transport.cpp).
//
// One object represents a connection from the dial until it ends. Its handler receives the reason for the end
// once, as the last call. A transport knows nothing about sessions, requests, queues or retries. A caller
// that needs to know whether a frame arrived must ask the remote side.
#include "peerq/base/header_begin.ipp"

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "peerq/base/bytes.hpp"
#include "peerq/base/result.hpp"
#include "peerq/base/time.hpp"
#include "peerq/base/unique_function.hpp"
#include "peerq/port/observer.hpp"

namespace peerq::port {

/// What the transport has verified about the remote side. It contains no unverified claims.
struct PeerIdentity {
  /// Both ends are in this process.
  bool same_process = false;
  /// The user id of the remote process, as reported by the kernel. Unset over a network.
  std::optional<std::uint32_t> uid;
  /// No third party can read or alter the traffic.
  bool is_private = false;
  /// The name in the certificate that the remote side proved it owns. Empty without a certificate.
  std::string certificate_name;
  /// All host names and numeric addresses that the certificate is valid for.
  std::vector<std::string> certificate_hosts;
  /// The URIs among the certificate's alternative names. For a cluster member, one contains its peer id.
  std::vector<std::string> certificate_uris;
  /// A secret known only to the two ends of this connection, for proofs that cannot be replayed on another
  /// (RFC 5705, label "EXPORTER-peerq"). Unset if `is_private` is false or is guaranteed by the kernel.
  std::optional<std::array<std::byte, 32>> channel_binding;
  /// The remote address, for use in messages.
  std::string address;
};

/// Size limits for frames and send buffers. **Units** bytes.
struct ConnectionLimits {
  /// A larger incoming frame ends the connection before memory is allocated for it. The limit starts small,
  /// and `Connection::allow_frames` raises it once the remote side has identified itself.
  std::size_t frame_bytes_max = 8 * 1024;
  /// A `send` that would exceed this limit fails and ends the connection, because the reader is too slow.
  std::size_t unsent_bytes_max = 128 * 1024 * 1024;
  /// `on_writable` is called when the unsent bytes fall to this level or below.
  std::size_t unsent_bytes_low = 1024 * 1024;
};

/// What the network reports about a connection. It lets peerq tell a slow link from a dead one (S121).
struct ConnectionProgress {
  /// The bytes that the remote machine has acknowledged. Its process need not have read them.
  std::uint64_t acknowledged_bytes = 0;
  /// The bytes passed to `send` that it has yet to acknowledge, wherever they are. May be approximate.
  std::uint64_t pending_bytes = 0;
  /// Rises with each packet of new data, even if that cannot be read yet; 0 if unknown. A packet that repeats
  /// earlier data must not raise it, because the remote machine also repeats when nothing reaches it.
  std::uint64_t received_packets = 0;
  /// The current estimate; 0 if unknown.
  std::chrono::microseconds round_trip{0};
};

/// Receives the events of one connection.
///
/// **Thread** calls for one connection never overlap; calls for different connections may be concurrent. They
/// must not block, so pass longer work to another thread. A handler may call any method of its connection,
/// and is never invoked from within such a call.
/// **Ownership** the connection keeps its handler alive until `on_end` has returned.
class ConnectionHandler {
 public:
  virtual ~ConnectionHandler() = default;
  /// The connection is established and `Connection::peer` is valid. This is the first call on both sides.
  virtual void on_open() = 0;
  /// Delivers a complete, 8-byte aligned frame, in the order sent. It may share its buffer with adjacent
  /// frames, so copy a small frame if you keep it for long.
  virtual void on_frame(SharedBytes frame) = 0;
  /// Called when `Connection::unsent_bytes` falls back to `unsent_bytes_low` or below after exceeding it.
  virtual void on_writable() {}
  /// The last call, made exactly once, even if the connection never opened.
  /// **Errors** closed: either side closed the connection, or this side cancelled it; unreachable: there is
  /// no listener, or the remote side is gone; timeout; peer_rejected: refused by the acceptor or because of
  /// its identity; invalid_argument: the address is invalid; frame_too_large, frame_invalid, slow_consumer,
  /// shm_corrupt.
  /// If the remote side ended the connection without `close` (it cancelled, refused, or detected an error),
  /// the code is unreachable or closed, or a more specific one if the transport knows it. A stream that ends
  /// in the middle of a frame is never reported as closed.
  virtual void on_end(const Error& why) = 0;
  /// More bytes of an incomplete frame have arrived. A transport on which frames can be slow should call
  /// this: it lets a follower distinguish a leader that is sending a large entry from one that has failed.
  virtual void on_partial_frame() {}
  /// A transport may enclose the `on_frame` calls for frames that arrived together in these two calls, with
  /// no other call in between. The handler can then process the frames as one batch.
  virtual void on_burst_begin() {}
  virtual void on_burst_end() {}
};

/// A bidirectional connection that carries frames.
///
/// **Thread** every method may be called from any thread, and none blocks.
/// **Ownership** held by its creator; destroying the last pointer cancels the connection.
class Connection {
 public:
  virtual ~Connection() = default;

  /// Sends the concatenation of `parts` as one frame. Frames arrive complete and in call order; the order
  /// between threads is unspecified. Frames sent before `on_open` are transmitted once the connection opens.
  /// **Ownership** the buffers are shared until transmitted, and must not change. They are copied at most
  /// once, into the memory of the operating system or the remote side.
  /// **Errors** closed: the connection has ended, or `close` was called; slow_consumer: too much data is
  /// unsent, and the connection ends; invalid_argument: the frame is empty. After an error, no part of the
  /// frame was sent. After success, the frame may or may not have arrived when the connection ends.
  virtual Result<void> send(std::span<const SharedBytes> parts) = 0;

  /// Returns the bytes passed to `send` that have not left this process, or 0 once the connection has ended.
  virtual std::size_t unsent_bytes() const noexcept = 0;

  /// Suspends `on_frame`, apart from a call in progress, until `resume_reading`. The remote side's frames
  /// then stay unsent, which applies backpressure. A remote disconnect may not be reported until reading
  /// resumes.
  virtual void pause_reading() = 0;
  virtual void resume_reading() = 0;

  /// Raises the size limit for incoming frames. When called from `on_open` or `on_frame`, the new limit
  /// applies to the next frame.
  virtual void allow_frames(std::size_t frame_bytes_max) = 0;

  /// Returns the identity of the remote side. Valid once `on_open` is called.
  virtual const PeerIdentity& peer() const noexcept = 0;

  /// Transmits the frames already passed to `send`, then ends with `closed` on both sides. The connection
  /// ends within the close timeout (5 s) whatever the remote side does. Frames received meanwhile are
  /// dropped.
  virtual void close() = 0;

  /// Ends the connection immediately and discards unsent data, even after `close`. `on_end` is still called,
  /// with `closed` unless the connection had already ended for another reason.
  virtual void cancel() = 0;

  /// Returns the bytes received, including those of an incomplete frame. While the count grows, the remote
  /// side is alive, however long the frame takes. Returns 0 if the transport only receives complete frames.
  virtual std::uint64_t received_bytes() const noexcept { return 0; }

  /// Sends each element as `send` does, with as few system calls as possible. After an error, some of the
  /// first frames may have been sent.
  virtual Result<void> send_all(std::span<const std::vector<SharedBytes>> frames) {
    for (const auto& parts : frames) {
      if (auto sent = send(parts); !sent) return sent;
    }
    return {};
  }

  /// Returns nothing if the transport does not know, or is not connected. May be called before `on_open`.
  virtual std::optional<ConnectionProgress> progress() const noexcept { return std::nullopt; }

  /// Announces that the connection may be idle for this long, and that its user detects a longer silence. A
  /// transport that probes idle connections should postpone its probes by this time.
  virtual void expect_idle(std::chrono::milliseconds /*time*/) noexcept {}

  /// Returns how many servers the dialled name stands for, also after the connection has ended. Returns 0 if
  /// no name was resolved. A transport that overrides it must follow `DialOptions::rotation`.
  virtual std::size_t record_count() const noexcept { return 0; }
};

/// Called on the transport's thread for each new connection. Returns its handler, or null to refuse it.
using Acceptor = UniqueFunction<std::shared_ptr<ConnectionHandler>(std::shared_ptr<Connection>)>;

/// The period in which a certificate is valid.
struct CertificateValidity {
  WallTime from;
  WallTime until;
};

/// Listens on an address. The destructor stops listening immediately, waits for a running acceptor to return,
/// and leaves existing connections open. The acceptor must not destroy the listener.
class Listener {
 public:
  virtual ~Listener() = default;
  /// Returns the address in the form that `dial` accepts. Port 0 is replaced by the assigned port.
  virtual const std::string& address() const noexcept = 0;
  /// Returns the validity of the certificate that expires first in the chain presented to new connections, or
  /// nothing if the listener presents none. May read files. **Thread** any.
  virtual std::optional<CertificateValidity> certificate_validity() const { return std::nullopt; }
};

struct ListenOptions {
  ConnectionLimits limits{};
  /// Connections beyond this number wait in the operating system's backlog, or are refused.
  std::size_t connections_max = 16'384;
  /// Receives log lines about problems that no connection reports, such as a shortage of file descriptors or
  /// a certificate that cannot be reloaded. May be null.
  std::shared_ptr<Observer> observer = {};
};

struct DialOptions {
  ConnectionLimits limits{};
  /// Covers everything before `on_open`: name resolution, the attempts on all addresses, and handshakes.
  std::chrono::milliseconds timeout = std::chrono::seconds(5);
  /// As in `ListenOptions`.
  std::shared_ptr<Observer> observer = {};
  /// If not 0, a transport may allow this time instead of the rest of `timeout` once the host has accepted
  /// the connection. A busy server then gets more time than a host that does not answer. The transport may
  /// extend it on a link with a long round trip.
  std::chrono::milliseconds handshake_timeout{0};
  /// If not empty, one of the records that `Transport::look_up_records` found for the address. Only it is
  /// dialled.
  std::string record = {};
  /// The server's certificate need not cover the host of the address, but must still come from a trusted
  /// authority. The caller checks `Connection::peer` itself. A transport may ignore this.
  bool accepts_any_host = false;
  /// If not 0, the records of a name are sorted, and tried from this position on, modulo their number. Dials
  /// with consecutive values thus begin at each record in turn, in whatever order the name is resolved.
  std::uint64_t rotation = 0;
};

/// The end of a connection that presents a certificate.
enum class CertificateRole : std::uint8_t { server, client };

/// Creates connections and listeners. **Thread** every method may be called from any thread.
/// **Ownership** the destructor stops the listeners, cancels the connections, and returns once every handler
/// has received `on_end`. Connections and listeners may outlive the transport, but do nothing: `send` returns
/// `closed`. A handler or an acceptor must not destroy the transport.
class Transport {
 public:
  virtual ~Transport() = default;

  /// Returns whether the transport supports `scheme`, the part of an address before "://".
  virtual bool has_scheme(std::string_view scheme) const noexcept = 0;

  /// Starts listening. Does not resolve host names, so it blocks only briefly.
  /// **Errors** invalid_argument: the address is invalid; in_use: it already has a listener; config_insecure.
  virtual Result<std::unique_ptr<Listener>> listen(const std::string& address, const ListenOptions& options,
                                                   Acceptor acceptor) = 0;

  /// Starts connecting. Never fails or calls the handler synchronously: `on_end` reports every error. Another
  /// thread may call the handler before the caller has stored the result, so a handler that needs its
  /// connection must take a lock that the caller holds around `dial`.
  virtual std::shared_ptr<Connection> dial(const std::string& address, const DialOptions& options,
                                           std::shared_ptr<ConnectionHandler> handler) = 0;

  /// If connections at this address are authenticated by certificates, returns the identity that the remote
  /// side will see (`is_private` and the certificate's names), so that a wrong certificate is reported where
  /// it can be fixed. Otherwise no field is set. Reads files. **Errors** as for `listen`.
  virtual Result<PeerIdentity> own_identity(const std::string& /*address*/) { return PeerIdentity(); }

  /// Fails if the address and the options alone show that no cluster member could ever be reached at this
  /// address. Does not block. **Errors** invalid_argument.
  virtual Result<void> check_peer_address(const std::string& /*address*/) const { return {}; }

  /// Acquires the thread and descriptors that `dial` would otherwise acquire on first use, when it cannot
  /// report a failure. Optional, and may be repeated. **Errors** limit_exceeded.
  virtual Result<void> prepare_to_dial() { return {}; }

  /// Fails if the address and the options alone show that `listen` would fail. Optional; does not block.
  /// **Errors** invalid_argument, config_insecure.
  virtual Result<void> check_listen_address(const std::string& /*address*/) const { return {}; }

  /// If connections at this address use certificates, checks this side's as another cluster member would.
  /// Optional; reads files. **Errors** invalid_argument: every member will reject it; peer_rejected: those
  /// will that have the same authorities and the same time as this side.
  virtual Result<void> check_own_certificate(const std::string& /*address*/, CertificateRole /*role*/) {
    return {};
  }

  /// Receives the records of an address, such as the IP addresses of its host name.
  using OnRecordsFound = UniqueFunction<void(std::vector<std::string>)>;
  /// Finds the servers that `address` stands for, so that each can be dialled with `DialOptions::record`.
  /// Optional; does not block. Calls `done` once, on any thread or before it returns, but may drop it once
  /// `owner` has expired. If it reports no records, also after a failure, the caller dials the address as is.
  /// Override it if one address can stand for several servers, so that a peer that joins by a service name
  /// tries each of them in every attempt.
  virtual void look_up_records(const std::string& /*address*/, const std::weak_ptr<const void>& /*owner*/,
                               OnRecordsFound done) {
    done({});
  }

  /// Says that this process is the peer at `address`. If the transport presents the certificate of a
  /// cluster's credentials file, that covers the address's host from now on (S117). Optional, and may be
  /// repeated. **Errors** invalid_argument: no certificate can name this host.
  virtual Result<void> cover_own_address(const std::string& /*address*/) { return {}; }
};

}  // namespace peerq::port

#include "peerq/base/header_end.ipp"
