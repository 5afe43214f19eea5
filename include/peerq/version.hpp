#pragma once
// The version of peerq. CMake reads the project version from the three numbers below.
//
// A program that follows the manual of the last release keeps working, or the upgrade page says what to
// change. Any struct may get new fields, so use its fields by name. Nothing in the namespace `detail` is
// stable.
#include "peerq/base/header_begin.ipp"

#include <string_view>

#include "peerq/base/export.hpp"

#define PEERQ_VERSION_MAJOR 0
#define PEERQ_VERSION_MINOR 7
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
