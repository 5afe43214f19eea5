#pragma once
// The contract of a transport: connections that carry ordered frames between two processes, two threads, or
// two parts of a simulation. Implementations: transports/{inproc,shm,tcp}. All pass
// peerq/testkit/transport_conformance.hpp, and so can yours (examples/own_transport.cpp).
//
// A connection is one object from the dial to its end. What ends it is told to its handler once, as the last
// call. What a transport does not know: sessions, requests, queues, retries. Who needs to know whether a
// frame has arrived asks the other side.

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
#include "peerq/base/unique_function.hpp"
#include "peerq/port/observer.hpp"

namespace peerq::port {

/// What a transport knows for certain about the other side; nothing here was merely claimed by it.
struct PeerIdentity {
  /// Both ends are in this process.
  bool same_process = false;
  /// The kernel's word on who runs the other process; none over a network.
  std::optional<std::uint32_t> uid;
  /// Nobody between the two sides can read or change what is sent.
  bool is_private = false;
  /// Name in the certificate that the other side proved to own; empty without one.
  std::string certificate_name;
  /// Every host that this certificate is for: names, and addresses in numbers.
  std::vector<std::string> certificate_hosts;
  /// The URIs among its alternative names: that of a peer of a cluster has the peer's id in one.
  std::vector<std::string> certificate_uris;
  /// Secret that only the two ends of this very connection know, for proofs that cannot be carried to another
  /// one (RFC 5705, label "EXPORTER-peerq"); none where `is_private` comes from the kernel, or is false.
  std::optional<std::array<std::byte, 32>> channel_binding;
  /// For texts: where it is.
  std::string address;
};

/// How large frames and queues may grow. **Units** bytes.
struct ConnectionLimits {
  /// A larger frame from the other side ends the connection, before memory is taken for it. It begins small,
  /// and is raised by `Connection::allow_frames` when the other side has said who it is.
  std::size_t frame_bytes_max = 8 * 1024;
  /// `send` refuses what goes beyond it, and ends the connection: its reader is too slow.
  std::size_t unsent_bytes_max = 128 * 1024 * 1024;
  /// `on_writable` tells when no more than this is left to be sent.
  std::size_t unsent_bytes_low = 1024 * 1024;
};

/// What happens on a connection.
///
/// **Thread** the calls for one connection come one after the other, those of several connections may come
/// side by side. None may block; a handler that has more to do hands it on. It may use its connection as
/// anybody may, and is never called on the stack of such a use.
/// **Ownership** the connection keeps its handler until `on_end` returned.
class ConnectionHandler {
 public:
  virtual ~ConnectionHandler() = default;
  /// Both sides are there: `Connection::peer` is known. First call on both sides.
  virtual void on_open() = 0;
  /// A whole frame, 8-byte aligned, in the order in which the other side sent it. It may share its buffer
  /// with frames beside it: copy what is small and kept for long.
  virtual void on_frame(SharedBytes frame) = 0;
  /// After `Connection::unsent_bytes` had been above `unsent_bytes_low`: it no longer is.
  virtual void on_writable() {}
  /// The last call, exactly once, also when the connection was never opened. **Errors** closed: either side
  /// closed it, or this one cancelled it; unreachable: nobody listens there, or the other side is gone;
  /// timeout; peer_rejected: refused by the acceptor or for its identity; invalid_argument: no such address;
  /// frame_too_large, frame_invalid, slow_consumer, shm_corrupt. What the other side ended without `close`
  /// (it cancelled, refused, or found an error) is told as well as the transport can know: unreachable or
  /// closed, or more exactly. A stream that breaks off inside a frame is never told as closed.
  virtual void on_end(const Error& why) = 0;
  /// More bytes of an incomplete frame have arrived. A transport on which a frame can take long should call
  /// this: it lets a follower tell a leader that is sending a large entry from one that is dead.
  virtual void on_partial_frame() {}
};

/// One way between two sides, for frames in both directions.
///
/// **Thread** every member from any thread; none blocks.
/// **Ownership** who made it holds it; destroying the last pointer cancels it.
class Connection {
 public:
  virtual ~Connection() = default;

  /// Sends one frame made of `parts`, one behind the other. Frames arrive whole and in the order of the
  /// calls; those of several threads in some order. What is sent before `on_open` goes when it is open.
  /// **Ownership** the buffers are shared until they have gone, and must not change. They are copied at most
  /// once, into the system's or the other side's memory.
  /// **Errors** closed: it has ended, or `close` was called; slow_consumer: too much is unsent, the
  /// connection ends; invalid_argument: no bytes at all. After an error nothing of the frame was sent. After
  /// success it may have arrived or not when the connection ends.
  virtual Result<void> send(std::span<const SharedBytes> parts) = 0;

  /// What was given to `send` and has not left this process. 0 after the end.
  virtual std::size_t unsent_bytes() const noexcept = 0;

  /// No `on_frame` after the one that may be under way, until `resume_reading`: the other side then finds its
  /// frames unsent, and so feels the pressure. That the other side has ended may be told only after that.
  virtual void pause_reading() = 0;
  virtual void resume_reading() = 0;

  /// Raises the largest frame that the other side may send. Called by `on_open` or `on_frame`, it counts for
  /// the very next frame.
  virtual void allow_frames(std::size_t frame_bytes_max) = 0;

  /// Valid from `on_open` on.
  virtual const PeerIdentity& peer() const noexcept = 0;

  /// Sends what was given to `send` before, then ends with `closed` on both sides; at the latest after the
  /// transport's closing time (5 s), whatever the other side does. Frames that arrive meanwhile are dropped.
  virtual void close() = 0;

  /// Ends now; what is unsent is lost, also after `close`. `on_end` still comes, with `closed`, if nothing
  /// else had ended the connection before.
  virtual void cancel() = 0;

  /// What has come from the other side, also of a frame that is not whole yet: while it grows the other side
  /// is there, however long the frame takes. 0 where frames come whole.
  virtual std::uint64_t received_bytes() const noexcept { return 0; }
};

/// Asked for each new connection, on the transport's thread: its handler, or null to refuse it.
using Acceptor = UniqueFunction<std::shared_ptr<ConnectionHandler>(std::shared_ptr<Connection>)>;

/// An address that is listened on. Destroying it ends that at once and returns when the acceptor is not
/// running any more; it leaves the connections alone. Not to be destroyed by the acceptor.
class Listener {
 public:
  virtual ~Listener() = default;
  /// Where it listens, as `dial` takes it: with the port that the system chose for port 0.
  virtual const std::string& address() const noexcept = 0;
};

struct ListenOptions {
  ConnectionLimits limits{};
  /// More than these at once wait in the system's queue, or are refused.
  std::size_t connections_max = 16'384;
  /// Receives log lines about problems that no connection reports, such as a shortage of file descriptors or
  /// a certificate that cannot be reloaded. May be null.
  std::shared_ptr<Observer> observer = {};
};

struct DialOptions {
  ConnectionLimits limits{};
  /// For everything until `on_open`: names, every address, handshakes.
  std::chrono::milliseconds timeout = std::chrono::seconds(5);
  /// As in `ListenOptions`.
  std::shared_ptr<Observer> observer = {};
};

/// A module that makes connections. **Thread** every member from any thread.
/// **Ownership** destroying it ends its listeners, cancels its connections, and returns when every handler
/// had its `on_end`. What it made may be destroyed later and does nothing any more: `send` says `closed`. Not
/// to be destroyed by a handler or an acceptor.
class Transport {
 public:
  virtual ~Transport() = default;

  /// What stands before "://" in its addresses.
  virtual bool has_scheme(std::string_view scheme) const noexcept = 0;

  /// Listens. Blocks for a short time at most: names are not looked up.
  /// **Errors** invalid_argument: no such address; in_use: somebody listens there; config_insecure.
  virtual Result<std::unique_ptr<Listener>> listen(const std::string& address, const ListenOptions& options,
                                                   Acceptor acceptor) = 0;

  /// Begins to connect. Never fails here and never calls the handler on the caller's stack: whatever is wrong
  /// is told by `on_end`. Another thread may call the handler before the caller has stored the result: a
  /// handler that needs its connection takes a lock that is held around `dial`.
  virtual std::shared_ptr<Connection> dial(const std::string& address, const DialOptions& options,
                                           std::shared_ptr<ConnectionHandler> handler) = 0;

  /// Where connections at this address are proved by certificates: what the other side learns of this one
  /// (`is_private` and the certificate's names). So a wrong certificate is told where it can be mended.
  /// Elsewhere nothing is set. Reads files. **Errors** as `listen`.
  virtual Result<PeerIdentity> own_identity(const std::string& /*address*/) { return PeerIdentity(); }

  /// Why no peer of a cluster could ever be reached at this address, as far as its text and the options tell.
  /// Does not block. **Errors** invalid_argument.
  virtual Result<void> check_peer_address(const std::string& /*address*/) const { return {}; }

  /// Acquires the thread and descriptors that `dial` would otherwise acquire on first use, when it cannot
  /// report a failure. Optional, and may be repeated. **Errors** limit_exceeded.
  virtual Result<void> prepare_to_dial() { return {}; }
};

}  // namespace peerq::port
