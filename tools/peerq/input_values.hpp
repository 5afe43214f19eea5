#pragma once
// The readers of numbers, durations, sizes, rates, words and addresses, which the tool shares with the
// library.

#include "peerq/base/input.hpp"

namespace peerq::tool {

using namespace detail::input;

}  // namespace peerq::tool
