#pragma once
// Shows the certificate of the https:// listeners to the node, which warns before it expires.

#include <memory>
#include <string>

#include "peerq/port/transport.hpp"
#include "peerq/transports/tcp.hpp"

namespace peerq::http::server {

/// The result has no socket. It follows the files as the listeners do, also while no client connects.
std::unique_ptr<port::Listener> make_https_certificate(std::string address, const TlsOptions& options);

}  // namespace peerq::http::server
