#pragma once
// What keeps other sites out of the dashboard: origin checks, cookies and response headers.

#include <string>
#include <string_view>

#include "http/handler.hpp"
#include "peerq/base/result.hpp"
#include "peerq/http.hpp"
#include "peerq/node_access.hpp"

namespace peerq::http::dashboard {

/// Refuses an API request that a page of another site may have caused. **Errors** permission_denied.
Result<void> check_same_origin(const Request& request, const HttpOptions& options);

/// Returns the token in the request's session cookie, or an empty view.
std::string_view session_token(const Request& request);
/// Returns the value of a `Set-Cookie` header. An empty token deletes the cookie.
std::string session_cookie(const Request& request, std::string_view token);

/// A device cookie shows that the browser has logged in as this user before, with the current password. It
/// logs nobody in. Every peer accepts it, also after a restart. Returns the value of a `Set-Cookie` header.
std::string device_cookie(const Request& request, const UserIdentity& user);
/// Whether the request has a valid device cookie of the user with this name.
bool is_known_device(const Request& request, const NodeAccess& node, std::string_view user_name);

void add_security_headers(Response& response);

}  // namespace peerq::http::dashboard
