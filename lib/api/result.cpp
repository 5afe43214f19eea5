#include "peerq/base/result.hpp"

namespace peerq::detail {

void throw_from_library(const Error& error) { throw BadResult(error); }

}  // namespace peerq::detail
