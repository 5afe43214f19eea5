#pragma once
// The path from an HTTP request to an action and back.

#include <chrono>
#include <functional>
#include <memory>
#include <string>

#include "http/handler.hpp"
#include "http/sqs/call.hpp"

namespace peerq::http::sqs::protocol {

/// As much as is known of a request. The strings may hold any bytes.
struct RequestSummary {
  std::string address = {};
  std::string user = {};
  std::string_view action = {};
  std::string queue = {};
};

struct RefusedRequest {
  const RequestSummary& request;
  /// The error's code in the Query protocol.
  std::string_view code;
  std::string_view message;
  /// The response's HTTP status.
  unsigned status = 0;
  /// Only one entry of a batch was refused.
  bool is_entry = false;
};

/// The functions are called on any thread, and must not block.
struct EndpointOptions {
  /// As in `HttpOptions`.
  bool insecure = false;
  std::string public_url = {};
  /// As `NodeAccess::find_access_key`. It is called for every signed request.
  std::function<Result<AccessKeyOwner>(std::string_view id)> find_access_key = {};
  std::function<std::chrono::system_clock::time_point()> now = [] {
    return std::chrono::system_clock::now();
  };
  /// Called before the response is sent.
  std::function<void(const RefusedRequest&)> on_refusal = [](const RefusedRequest&) {};
};

/// Returns a handler that authenticates a request, reads its input, runs it and formats the outcome.
std::unique_ptr<Handler> make_endpoint(EndpointOptions options, std::unique_ptr<Actions> actions);

}  // namespace peerq::http::sqs::protocol
