#pragma once
// Both ends of a connection of a transport module.

#include <memory>
#include <string>

#include "benchmarks/support/exchange.hpp"
#include "peerq/port/transport.hpp"
#include "peerq/transports/tcp.hpp"

namespace peerq::bench {

/// The transport of a scheme: inproc, shm, tcp or tls.
std::shared_ptr<port::Transport> make_transport(const std::string& scheme, const TlsOptions& tls = {});

/// Listens; every connection gets the answers of this exchange. **Errors** throws BadResult.
std::unique_ptr<port::Listener> listen_for(port::Transport& transport, const std::string& address,
                                           const Exchange& exchange);

/// Dials and begins. Round trips between processes are made by the module's own thread: the next frame is
/// sent by the handler of the last one. Inside one process that would be no way between threads, so there,
/// and one way, the caller sends and waits.
/// **Errors** throws CannotMeasure, BadResult.
Pace exchange_over(port::Transport& transport, const std::string& address, const Exchange& exchange);

}  // namespace peerq::bench
