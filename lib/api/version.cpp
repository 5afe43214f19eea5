#include "peerq/version.hpp"

namespace peerq {

std::string_view version() noexcept { return PEERQ_VERSION_STRING; }

}  // namespace peerq
