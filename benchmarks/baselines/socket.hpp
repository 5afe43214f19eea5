#pragma once
// Blocking TCP sockets over loopback, for the baselines of the transport and cluster suites.
// **Errors** every function throws CannotMeasure with the system's message.

#include <cstdint>

#include "os/descriptor.hpp"

namespace peerq::bench {

/// Throws when something has not `worked`.
void require(bool worked, const char* what);

/// Sends without delay. No call on it waits longer than `silence_max`.
class BareSocket : public os::Descriptor {
 public:
  explicit BareSocket(int number);
};

/// Listens at a port that the system chooses.
class LoopbackListener {
 public:
  LoopbackListener();

  std::uint16_t port() const noexcept { return port_; }
  /// Waits for who dials; a new socket.
  int accept() const;

 private:
  BareSocket socket_;
  std::uint16_t port_ = 0;
};

/// A new socket that is connected to such a port.
int dial_loopback(std::uint16_t port);

}  // namespace peerq::bench
