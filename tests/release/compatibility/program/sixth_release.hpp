#pragma once
// The golden files of the sixth release, which add golden/sixth/content.inc. Earlier releases lack the API
// for them, so build_release.sh leaves these files out there.

#include "second_release.hpp"

namespace compatibility {

/// With `raises_format`, the files are those of "sixth_format_6", where `retry_now` has raised the format.
Release sixth_release(bool raises_format);

}  // namespace compatibility
