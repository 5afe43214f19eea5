#pragma once
// Reads the hosts that a certificate is to cover, as people type them.

#include <string>
#include <vector>

#include "peerq/base/result.hpp"

namespace peerq::tcp {

/// Returns distinct lower-case names, wildcards and IP addresses, in the given order. They contain no commas.
/// `create_cluster_credentials` describes the accepted forms. **Errors** invalid_argument.
Result<std::vector<std::string>> read_certificate_hosts(const std::vector<std::string>& texts);

}  // namespace peerq::tcp
