#pragma once
// The calls for exports and imports, which releases up to 0.5.0 have under internal names.

#if __has_include(<peerq/import.hpp>)
#include <peerq/import.hpp>

namespace compatibility {

inline auto read_schedule(const peerq::Queue& queue, std::string_view name) {
  return queue.get_schedule(name);
}

}  // namespace compatibility
#else
#include <peerq/detail/tool_support.hpp>

namespace compatibility {

using peerq::detail::MessagePast, peerq::detail::read_schedule, peerq::detail::send_with_pasts;

}  // namespace compatibility
#endif
