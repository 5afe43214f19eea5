#pragma once
// The conformance suite for transports (peerq/port/transport.hpp), as a list of cases that need no test
// framework. The built-in transports pass it, and you can run it on your own. It runs in real time. See
// docs/contributing/transports.md, and examples/own_transport.cpp for a complete example.
#include "peerq/base/header_begin.ipp"

#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "peerq/base/bytes.hpp"
#include "peerq/base/export.hpp"
#include "peerq/port/transport.hpp"

namespace peerq::testkit {

/// The client end of a byte stream that the suite writes directly, to send data that no transport would.
/// Destroying it ends the stream as if its process had died. **Thread** one at a time.
class RawStream {
 public:
  virtual ~RawStream() = default;
  /// Blocks until the system has accepted all bytes. Returns false if the other side closed the stream.
  virtual bool write(Bytes bytes) = 0;
  /// Blocks until data arrives. Returns the number of bytes read, or 0 if the other side closed the stream.
  virtual std::size_t read(std::span<std::byte> room) = 0;
};

/// A transport under test. The suite creates one per case, and destroys it while connections are still open.
class PEERQ_API TransportSubject {
 public:
  virtual ~TransportSubject() = default;

  /// The transport that listens and the one that dials. They may be the same object.
  virtual port::Transport& listening() = 0;
  virtual port::Transport& dialling() { return listening(); }

  /// Returns an unused address to listen on, for example one with port 0.
  virtual std::string address() = 0;

  /// Returns how many consecutive connections the leak check makes. Lower it if connections are expensive.
  virtual std::size_t connects() const { return 10'000; }

  /// Connects to a listener, completes any handshake (such as TLS), and leaves the framing to the caller.
  /// Returns null if the transport has no byte stream.
  virtual std::unique_ptr<RawStream> connect_raw(const std::string& address);

  /// Sends one complete frame, then makes the sender die without closing the connection. The default uses a
  /// raw stream; a transport without one starts a process and kills it. Returns false if this cannot be
  /// simulated.
  virtual bool send_and_die(const std::string& address, Bytes frame);
};

using TransportFactory = std::function<std::unique_ptr<TransportSubject>()>;

/// What a case needs of its subject. The cases of `connections` check order, limits, backpressure and
/// closing. Those of `death` check that a crash of the remote side is reported, and those of `stream` send
/// truncated and malformed frames.
enum class TransportNeeds {
  connections,  ///< Only the transport interface.
  death,        ///< `TransportSubject::send_and_die`
  stream,       ///< `TransportSubject::connect_raw`, with the frames of peerq/port/framing.hpp
};

/// One requirement that a transport must meet.
struct TransportCase {
  /// The requirement as a sentence.
  std::string_view name;
  TransportNeeds needs;
  /// Runs the case and returns the failure, if any. It blocks, and gives up after 20 s without progress.
  std::optional<std::string> (*run)(const TransportFactory& make);
};

/// Returns all cases, ordered so that the first failure is the most informative.
PEERQ_API std::span<const TransportCase> transport_cases() noexcept;

}  // namespace peerq::testkit

#include "peerq/base/header_end.ipp"
