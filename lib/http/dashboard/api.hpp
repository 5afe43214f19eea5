#pragma once
// The calls that a logged-in user makes. Each is `POST /ui/api/NAME` with a JSON object of strings, and
// returns a JSON object. Only the dashboard uses them, so they may change in any version.

#include <stop_token>
#include <string_view>

#include "http/dashboard/sampler.hpp"
#include "http/dashboard/views.hpp"
#include "peerq/node_access.hpp"

namespace peerq::http::dashboard {

/// Makes the call with the user's rights. Blocks; `stop` ends a scan early. **Errors** not_supported: there
/// is no such call; the node's.
Result<Json> call_api(const NodeAccess& node, Sampler& sampler, const UserIdentity& user,
                      std::string_view name, const Json& arguments, const std::stop_token& stop);

}  // namespace peerq::http::dashboard
