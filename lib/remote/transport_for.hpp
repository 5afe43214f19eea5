#pragma once
// Selects the transport for an address.

#include <algorithm>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "os/url.hpp"
#include "peerq/port/transport.hpp"

namespace peerq::remote {

/// Returns the part of the address before "://".
inline std::string_view scheme_of(std::string_view address) { return address.substr(0, address.find("://")); }

/// Returns the first transport that supports the scheme of `address`, or null if none does. `address` may
/// also be just a scheme.
inline std::shared_ptr<port::Transport> transport_for(
    const std::vector<std::shared_ptr<port::Transport>>& transports, std::string_view address) {
  const auto has_scheme = [scheme = scheme_of(address)](const auto& one) { return one->has_scheme(scheme); };
  const auto found = std::find_if(transports.begin(), transports.end(), has_scheme);
  return found == transports.end() ? nullptr : *found;
}

/// Returns the error message for an address for which `transport_for` finds no transport.
inline std::string no_transport_text(const std::string& address) {
  if (scheme_of(address) == "inproc") {
    return "no transport for the address " + address +
           "; inproc:// works only within one C++ program, which must put the same object from "
           "make_inproc_transport() into the option transports of both sides";
  }
  return "no transport for the address " + os::without_password(address) +
         "; it must begin with the scheme of a configured transport, as in tls://host:7400";
}

}  // namespace peerq::remote
