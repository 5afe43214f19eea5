#pragma once
// The golden files of the third release, which add zones, queues in the middle of spreading, the rules of
// SQS, the monitor right, and the schedules and failure histories of an export. Earlier releases lack the API
// for them, so build_release.sh leaves these two files out there.

#include "second_release.hpp"

namespace compatibility {

Release third_release();

}  // namespace compatibility
