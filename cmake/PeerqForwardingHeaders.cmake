# A header that has moved since a release can still be included by its old path. The forwarding headers are
# generated into the build tree, for projects that add peerq as a subdirectory, and installed from there.
set(PEERQ_GENERATED_INCLUDE_DIR "${PROJECT_BINARY_DIR}/include")

# peerq_forward(<old folder> <new path>...), both relative to include.
function(peerq_forward folder)
  foreach(header IN LISTS ARGN)
    cmake_path(GET header FILENAME name)
    file(CONFIGURE OUTPUT "${PEERQ_GENERATED_INCLUDE_DIR}/${folder}/${name}" @ONLY
      CONTENT "#pragma once\n#include \"@header@\"  // IWYU pragma: export\n")
  endforeach()
endfunction()

set(moved
  catalog/catalog_engine catalog/members commands/command commands/config commands/partition
  commands/query commands/reply commands/reply_layout commands/validate commands/validate_users
  queue/queue_engine queue/retry queue/sessions rows/deduplication_rows rows/group_rows rows/layout
  rows/member_rows rows/moving_rows rows/outcome_rows rows/queue_rows rows/rows rows/schedule_rows
  rows/session_rows rows/tables rows/user_rows)
list(TRANSFORM moved REPLACE ".+" "peerq/engine/\\0.hpp")
peerq_forward(peerq/engine ${moved})

set(moved
  asio.ipp asio_operation.ipp call_forms.ipp cluster_details.hpp declaration_support.hpp enum_words.hpp
  handle_state.ipp handler.ipp log_support.hpp message_display.hpp parameters.hpp pointer_pair.hpp queue.ipp
  tool_support.hpp)
list(TRANSFORM moved PREPEND peerq/detail/)
peerq_forward(peerq ${moved})
