#pragma once
// Shows the certificate of the https:// listeners to the node, which warns before it expires.

#include <memory>
#include <string>

#include "os/net/tls_context.hpp"
#include "peerq/port/transport.hpp"

namespace peerq::http::server {

/// The result has no socket. `tls` is the listeners' context, which it keeps current while no client
/// connects.
std::unique_ptr<port::Listener> make_https_certificate(std::string address,
                                                       std::shared_ptr<os::TlsContext> tls);

}  // namespace peerq::http::server
