#pragma once
// Answers /metrics, /healthz and /readyz.

#include <memory>

#include "http/context.hpp"
#include "http/handler.hpp"

namespace peerq::http {

std::unique_ptr<Handler> make_monitoring_handler(const Context& context);

/// The response to any request while the server has no node.
Response startup_response(const Request& request, const Readiness& readiness);

bool is_health_probe(const Request& request);

}  // namespace peerq::http
