#pragma once
// What keeps other sites out of the dashboard: origin checks, the session cookie and response headers.

#include <string>
#include <string_view>

#include "http/handler.hpp"
#include "peerq/base/result.hpp"
#include "peerq/http.hpp"

namespace peerq::http::dashboard {

/// Refuses an API request that a page of another site may have caused. **Errors** permission_denied.
Result<void> check_same_origin(const Request& request, const HttpOptions& options);

/// Returns the token in the request's session cookie, or an empty view.
std::string_view session_token(const Request& request);
/// Returns the value of a `Set-Cookie` header. An empty token deletes the cookie.
std::string session_cookie(const Request& request, std::string_view token);

void add_security_headers(Response& response);

}  // namespace peerq::http::dashboard
