# peerq_core is one library out of os, adapters, node and api. Each adapter names the third-party library that
# it alone may use.

file(WRITE "${CMAKE_CURRENT_BINARY_DIR}/empty.cpp.new" "")
file(COPY_FILE "${CMAKE_CURRENT_BINARY_DIR}/empty.cpp.new" "${CMAKE_CURRENT_BINARY_DIR}/empty.cpp"
  ONLY_IF_DIFFERENT)

function(peerq_library target output)
  add_library(${target} "${PROJECT_BINARY_DIR}/lib/empty.cpp")
  peerq_target(${target})
  set_target_properties(${target} PROPERTIES OUTPUT_NAME ${output} INSTALL_RPATH "$ORIGIN"
    VERSION ${PROJECT_VERSION} SOVERSION ${PROJECT_VERSION_MAJOR}.${PROJECT_VERSION_MINOR})
  target_include_directories(${target}
    PUBLIC $<BUILD_INTERFACE:${PROJECT_SOURCE_DIR}/include>
    PRIVATE ${PEERQ_PRIVATE_ROOTS})
  if(PEERQ_PLANTS)
    target_compile_definitions(${target} PUBLIC PEERQ_PLANTS)
  endif()
endfunction()

# peerq_folder(<target> [ALONE <files>...]): adds the sources in and below the calling folder to a target,
# except those in disabled/. ALONE names files that take long to compile: they stay out of the groups, so that
# editing a neighbour is cheap.
function(peerq_folder target)
  cmake_parse_arguments(arg "" "" "ALONE" ${ARGN})
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS "${CMAKE_CURRENT_SOURCE_DIR}/*.cpp")
  list(FILTER sources EXCLUDE REGEX "/disabled/[^/]*$")
  target_sources(${target} PRIVATE ${sources})
  foreach(file IN LISTS arg_ALONE)
    list(REMOVE_ITEM sources "${CMAKE_CURRENT_SOURCE_DIR}/${file}")
  endforeach()
  peerq_unity(${target} LIBRARY ${sources})
endfunction()

peerq_library(peerq_core peerq)
add_library(peerq::core ALIAS peerq_core)
set_target_properties(peerq_core PROPERTIES EXPORT_NAME core)
get_target_property(type peerq_core TYPE)
if(type STREQUAL "SHARED_LIBRARY")
  target_compile_definitions(peerq_core PUBLIC PEERQ_SHARED)
endif()
target_link_libraries(peerq_core PRIVATE fmt::fmt PUBLIC Threads::Threads)
target_include_directories(peerq_core INTERFACE $<BUILD_INTERFACE:${PEERQ_GENERATED_INCLUDE_DIR}>)

add_subdirectory(os/checksum)
foreach(adapter wire storage replication security calendar runtime)
  add_subdirectory(adapters/${adapter})
endforeach()
add_subdirectory(node)
add_subdirectory(api)

if(PEERQ_WITH_TESTKIT)
  peerq_library(peerq_testkit peerq_testkit)
  target_link_libraries(peerq_testkit PUBLIC peerq_core PRIVATE fmt::fmt)
  if(type STREQUAL "SHARED_LIBRARY") # its headers declare nearly all that it defines, without PEERQ_API
    set_target_properties(peerq_testkit PROPERTIES CXX_VISIBILITY_PRESET default)
  endif()
  add_subdirectory(testkit)
else()
  # Code that uses the target gets an error that names the option (peerq/base/export.hpp).
  add_library(peerq_testkit INTERFACE)
  target_link_libraries(peerq_testkit INTERFACE peerq_core)
  target_compile_definitions(peerq_testkit INTERFACE PEERQ_WITHOUT_TESTKIT)
endif()
add_library(peerq::testkit ALIAS peerq_testkit)
set_target_properties(peerq_testkit PROPERTIES EXPORT_NAME testkit)
