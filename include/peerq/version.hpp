#pragma once
// The version of peerq. CMake reads the project version from the three numbers below.
//
// To keep your source compiling with later versions, do not forward-declare peerq's types, because a renamed
// type keeps its old name only as an alias. An option struct can get new fields at its end, so initialise it
// by name or by position, but do not take it apart with a structured binding.
#include "peerq/base/header_begin.ipp"

#include <string_view>

#include "peerq/base/export.hpp"

#define PEERQ_VERSION_MAJOR 0
#define PEERQ_VERSION_MINOR 6
#define PEERQ_VERSION_PATCH 0

#define PEERQ_DETAIL_QUOTE(text) #text
#define PEERQ_DETAIL_VERSION(x, y, z) \
  PEERQ_DETAIL_QUOTE(x) "." PEERQ_DETAIL_QUOTE(y) "." PEERQ_DETAIL_QUOTE(z)

/// The version of these headers as a string literal, "major.minor.patch".
#define PEERQ_VERSION_STRING \
  PEERQ_DETAIL_VERSION(PEERQ_VERSION_MAJOR, PEERQ_VERSION_MINOR, PEERQ_VERSION_PATCH)

namespace peerq {

/// Returns the version of the linked library, "major.minor.patch". With a shared library it can differ from
/// `PEERQ_VERSION_STRING`.
PEERQ_API std::string_view version() noexcept;

}  // namespace peerq

#include "peerq/base/header_end.ipp"
