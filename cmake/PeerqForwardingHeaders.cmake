# The first release had these headers directly in peerq/engine. Headers that forward from the old paths are
# generated into the build tree, for projects that add peerq as a subdirectory, and installed from there.
set(PEERQ_GENERATED_INCLUDE_DIR "${PROJECT_BINARY_DIR}/include")
foreach(header
    catalog/catalog_engine catalog/members commands/command commands/config commands/partition
    commands/query commands/reply commands/reply_layout commands/validate commands/validate_users
    queue/queue_engine queue/retry queue/sessions rows/deduplication_rows rows/group_rows rows/layout
    rows/member_rows rows/moving_rows rows/outcome_rows rows/queue_rows rows/rows rows/schedule_rows
    rows/session_rows rows/tables rows/user_rows)
  cmake_path(GET header FILENAME name)
  file(CONFIGURE OUTPUT "${PEERQ_GENERATED_INCLUDE_DIR}/peerq/engine/${name}.hpp" @ONLY
    CONTENT "#pragma once\n#include \"peerq/engine/@header@.hpp\"  // IWYU pragma: export\n")
endforeach()
