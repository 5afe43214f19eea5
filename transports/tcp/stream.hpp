#pragma once
// A connected socket as the connection sees it, plain or under TLS. Nothing here blocks or raises a signal.

#include <cstddef>
#include <memory>
#include <span>
#include <utility>

#include "frame_queue.hpp"
#include "peerq/base/result.hpp"
#include "peerq/port/transport.hpp"

namespace peerq::tcp {

/// What a step on a stream came to.
struct Step {
  enum class State {
    done,
    wants_read,   ///< Again when the socket is readable.
    wants_write,  ///< Again when the socket is writable.
    ended,        ///< The other side has said that nothing more comes.
    failed,
  };
  State state = State::done;
  /// Bytes that were read; of the buffers that were let go.
  std::size_t count = 0;
  Error why{};

  static Step fails(Error error) { return {State::failed, 0, std::move(error)}; }
};

/// **Thread** `write` and `shut` any; all others the loop's.
class Stream {
 public:
  virtual ~Stream() = default;

  /// Whether the steps of the handshake use public-key cryptography, and take a millisecond or more each.
  virtual bool has_costly_handshake() const noexcept { return false; }
  /// Until `done` or `failed`.
  virtual Step handshake() = 0;
  /// After the handshake. The address is the caller's to fill in.
  virtual port::PeerIdentity identity() const = 0;

  virtual Step read(std::span<std::byte> room) = 0;
  /// Whether `read` has something that the socket does not tell of.
  virtual bool holds_input() const = 0;

  /// Sends what it can of the queue. `done` = nothing keeps it from sending more; called with an empty queue
  /// it sends what it holds back itself.
  virtual Step write(FrameQueue& queue) = 0;

  /// Tells the other side that nothing more comes. Until it does not want to be called again.
  virtual Step finish() = 0;

  /// Returns when no `write` is in progress; every later one fails. The socket may be closed then.
  virtual void shut() = 0;
};

/// Does not own the socket.
std::unique_ptr<Stream> make_plain_stream(int socket);

/// What went wrong with a socket.
Error socket_error(int error_number);

}  // namespace peerq::tcp
