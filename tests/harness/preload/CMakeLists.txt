# Libraries for LD_PRELOAD, one per source: build/<preset>/bin/libpreload_<name>.so. They are not
# instrumented: a sanitizer's own library has to come first in a process.
file(GLOB sources CONFIGURE_DEPENDS "${CMAKE_CURRENT_SOURCE_DIR}/*.c" "${CMAKE_CURRENT_SOURCE_DIR}/*.cpp")
if(PEERQ_LMDB_IS_BUNDLED OR PEERQ_RAFT_IS_BUNDLED) # their symbols cannot be replaced
  list(FILTER sources EXCLUDE REGEX "/other_versions\\.c$")
endif()
foreach(source IN LISTS sources)
  cmake_path(GET source STEM name)
  add_library(preload_${name} MODULE "${source}")
  set_target_properties(preload_${name} PROPERTIES
    CXX_STANDARD 23 LIBRARY_OUTPUT_DIRECTORY "${PROJECT_BINARY_DIR}/bin")
  target_link_libraries(preload_${name} PRIVATE ${CMAKE_DL_LIBS})
  if(PEERQ_SANITIZE)
    target_compile_options(preload_${name} PRIVATE "-fno-sanitize=all")
    target_link_options(preload_${name} PRIVATE "-fno-sanitize=all")
  endif()
  if(PEERQ_WARNINGS)
    target_compile_options(preload_${name} PRIVATE -Wall -Wextra)
  endif()
  set_property(GLOBAL APPEND PROPERTY PEERQ_PRELOADS preload_${name})
endforeach()

add_custom_target(peerq_preloads)
get_property(preloads GLOBAL PROPERTY PEERQ_PRELOADS)
if(preloads)
  add_dependencies(peerq_preloads ${preloads})
endif()
