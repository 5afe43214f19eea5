#pragma once
// The baselines of the transport suite: minimal connections written without a transport module.

#include <memory>
#include <string>
#include <utility>

#include "benchmarks/support/exchange.hpp"

namespace peerq::bench {

/// Two threads: shared buffers in a vector under a mutex, with condition variables. The receiver takes all
/// that is there.
std::pair<std::unique_ptr<End>, std::unique_ptr<End>> make_bare_pair();

/// Where another process finds the other end. **Thread** one.
class BareListener {
 public:
  virtual ~BareListener() = default;
  /// For `dial_socket` or `dial_ring` in a process that this one starts.
  virtual std::string address() const = 0;
  /// Waits for who dials. Once.
  virtual std::unique_ptr<End> accept() = 0;
};

/// Files in PEM form, for TLS only.
struct BareCertificate {
  std::string certificate_file = {};
  std::string key_file = {};
};

/// Blocking sockets over loopback without delay; with a certificate TLS 1.3 over them.
std::unique_ptr<BareListener> listen_with_socket(const BareCertificate& certificate = {});
std::unique_ptr<End> dial_socket(const std::string& address);

/// Two rings of a mebibyte in memory that both processes have. An idle side polls for the given
/// time, then sleeps on an eventfd.
std::unique_ptr<BareListener> listen_with_ring(std::chrono::microseconds patience);
std::unique_ptr<End> dial_ring(const std::string& address);

}  // namespace peerq::bench
