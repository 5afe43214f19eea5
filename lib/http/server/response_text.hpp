#pragma once
// Turns responses into bytes.

#include <string>

#include "http/handler.hpp"

namespace peerq::http::server {

/// What a request determines about the form of its response.
struct ResponseForm {
  bool keep_alive = false;
  bool omit_body = false;
};

/// Returns the status line, the headers and the body.
std::string response_text(const Response& response, ResponseForm form);

/// Returns a response of the server itself, with one line of plain text.
Response refusal(unsigned status, const std::string& reason);

}  // namespace peerq::http::server
