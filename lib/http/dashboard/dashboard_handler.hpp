#pragma once
// The dashboard: its files under /ui/, and its JSON API under /ui/api/.

#include <memory>

#include "http/context.hpp"
#include "http/handler.hpp"

namespace peerq::http {

std::unique_ptr<Handler> make_dashboard_handler(const Context& context);

}  // namespace peerq::http
