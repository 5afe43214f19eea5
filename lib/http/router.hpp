#pragma once
// Chooses the handler for a request by its path.

#include <memory>

#include "http/context.hpp"
#include "http/handler.hpp"

namespace peerq::http {

/// Returns a handler that owns those for SQS, monitoring and the dashboard.
std::unique_ptr<Handler> make_router(const Context& context);

}  // namespace peerq::http
