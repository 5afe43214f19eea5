#pragma once
// Warnings for mistakes that compile. Not part of the API.
//
// Programs that compiled without them must still compile, so they stay warnings under -Werror.
#include "peerq/base/header_begin.ipp"

// An installed peerq is a system header, in which compilers hide warnings. The line marker makes the rest of
// this file an ordinary header, and the pragma keeps -Wpedantic quiet about the marker.
#pragma GCC system_header
# 11 __FILE__

namespace peerq::detail {

template <class Handler>
[[deprecated(
    "a handler's integer or enum never counts as a failure, so the message is always deleted; return a bool, "
    "such as `code == 0`, or peerq::done or peerq::retry()")]] constexpr void
handler_result_is_ignored() {}

template <class Options>
[[deprecated(
    "this version of g++ corrupts braced options inside a co_await; declare them as a variable first, and "
    "pass that")]] constexpr void
options_are_temporary() {}

#pragma GCC diagnostic push
#pragma GCC diagnostic warning "-Wdeprecated-declarations"

template <class Handler>
constexpr void warn_of_ignored_result() {
  handler_result_is_ignored<Handler>();
}

template <class Options>
constexpr void warn_of_temporary_options() {
  options_are_temporary<Options>();
}

#pragma GCC diagnostic pop

}  // namespace peerq::detail

#include "peerq/base/header_end.ipp"
