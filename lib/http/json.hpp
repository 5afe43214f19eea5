#pragma once
// nlohmann/json in a namespace of peerq's own. Its namespace names the version but not settings such as
// JSON_NOEXCEPTION, and the linker would otherwise mix these functions with those of the application's copy.

// NOLINTNEXTLINE(readability-identifier-naming)
#define nlohmann peerq_nlohmann
#include <nlohmann/json.hpp>
#undef nlohmann

namespace nlohmann = peerq_nlohmann;
