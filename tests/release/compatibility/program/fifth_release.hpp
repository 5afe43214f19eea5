#pragma once
// The golden files of the fifth release, which add what entry version 9 stores: unique keys, counts of
// duplicates, topics that begin with subscribers, delayed releases, redrives of all messages and deletions in
// slices. They also hold sends that a client has coalesced. Earlier releases lack the API for them, so
// build_release.sh leaves these files out there.

#include "second_release.hpp"

namespace compatibility {

Release fifth_release();

}  // namespace compatibility
