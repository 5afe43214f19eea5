#pragma once
// Answers /metrics, /healthz and /readyz.

#include <memory>
#include <string_view>

#include "http/context.hpp"
#include "http/handler.hpp"

namespace peerq::http {

std::unique_ptr<Handler> make_monitoring_handler(const Context& context);

/// The response to any request while the server has no node.
Response startup_response(std::string_view path, const Readiness& readiness);

bool is_health_probe(std::string_view path);

}  // namespace peerq::http
