#pragma once
// Whether a sanitizer watches the tests. It looks at each line that runs, several times slower; cases without
// end are for the trees without a sanitizer.

namespace peerq::test {

#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
inline constexpr bool is_sanitized = true;
#else
inline constexpr bool is_sanitized = false;
#endif

}  // namespace peerq::test
