#pragma once
// The golden files of the seventh release, which add all that needs format 7 to the content of the fifth.
// Earlier releases lack the API for them, and also <peerq/import.hpp>, by which they are told apart.

#include "second_release.hpp"

namespace compatibility {

Release seventh_release();

}  // namespace compatibility
