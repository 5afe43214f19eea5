#pragma once
// The golden files of the fourth release, which add topics, held ids, cancelled running jobs, bulk actions on
// dead letters, and the situations of corrected_rules.hpp. Earlier releases lack the API for them, so
// build_release.sh leaves these files out there.

#include "second_release.hpp"

namespace compatibility {

Release fourth_release();

}  // namespace compatibility
