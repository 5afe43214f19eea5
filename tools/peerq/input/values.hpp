#pragma once
// The readers of numbers, durations, sizes, rates, words and addresses, which the tool shares with the
// library.

#include "peerq/base/input.hpp"
#include "peerq/engine/wording.hpp"

namespace peerq::tool {

using namespace detail::input;
using engine::duration_text;

}  // namespace peerq::tool
