#pragma once
// The Amazon SQS API.

#include <memory>

#include "http/context.hpp"
#include "http/handler.hpp"

namespace peerq::http {

/// Authenticates requests in the JSON 1.0 and Query protocols, and runs their actions on the node.
std::unique_ptr<Handler> make_sqs_handler(const Context& context);

}  // namespace peerq::http
