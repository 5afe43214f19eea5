# peerq_core is one library out of all folders here except bindings, http and testkit.

file(WRITE "${CMAKE_CURRENT_BINARY_DIR}/empty.cpp.new" "")
file(COPY_FILE "${CMAKE_CURRENT_BINARY_DIR}/empty.cpp.new" "${CMAKE_CURRENT_BINARY_DIR}/empty.cpp"
  ONLY_IF_DIFFERENT)

add_library(peerq_bundled_fmt OBJECT os/text/private_fmt.cpp)
peerq_target(peerq_bundled_fmt)
peerq_private_fmt(peerq_bundled_fmt)

function(peerq_library target output)
  add_library(${target} "${PROJECT_BINARY_DIR}/lib/empty.cpp")
  peerq_target(${target})
  peerq_monotonic_waits(${target})
  peerq_private_fmt(${target})
  set_target_properties(${target} PROPERTIES OUTPUT_NAME ${output} INSTALL_RPATH "$ORIGIN"
    VERSION ${PROJECT_VERSION} SOVERSION ${PROJECT_VERSION_MAJOR}.${PROJECT_VERSION_MINOR})
  target_include_directories(${target}
    PUBLIC $<BUILD_INTERFACE:${PROJECT_SOURCE_DIR}/include>
    PRIVATE "${PEERQ_PRIVATE_ROOT}")
  if(PEERQ_PLANTS)
    target_compile_definitions(${target} PUBLIC PEERQ_PLANTS)
  endif()
endfunction()

# Inside another project, the library is compiled only if it is linked or installed.
function(peerq_build_on_demand target)
  if(NOT PROJECT_IS_TOP_LEVEL AND NOT PEERQ_INSTALL)
    set_target_properties(${target} PROPERTIES EXCLUDE_FROM_ALL ON)
  endif()
endfunction()

peerq_library(peerq_core peerq)
add_library(peerq::core ALIAS peerq_core)
set_target_properties(peerq_core PROPERTIES EXPORT_NAME core)
get_target_property(type peerq_core TYPE)
if(type STREQUAL "SHARED_LIBRARY")
  target_compile_definitions(peerq_core PUBLIC PEERQ_SHARED)
endif()
target_link_libraries(peerq_core PUBLIC Threads::Threads)

# The adapters have units of their own, so that the macros of their libraries do not reach the node.
set(node "")
foreach(folder adapters/runtime api consumer repair call node remote) # neighbours share a unit
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${folder}/*.cpp)
  list(APPEND node ${sources})
endforeach()
file(GLOB_RECURSE storage CONFIGURE_DEPENDS adapters/calendar/*.cpp adapters/storage/*.cpp)
list(FILTER storage EXCLUDE REGEX "/calendar/zones\\.cpp$")
file(GLOB_RECURSE bridge CONFIGURE_DEPENDS bridge/*.cpp) # a program without a bridge does not link it

# Compilers start in this order, so the small units come last.
peerq_add_units(peerq_core node)
# With the engine in this unit, g++'s usual inlining budget ends before it reaches even the key comparisons.
peerq_add_units(peerq_core storage $<$<CXX_COMPILER_ID:GNU>:--param=inline-unit-growth=80>)
add_subdirectory(adapters/wire)
peerq_add_units(peerq_core bridge)
peerq_use_library(peerq_core LMDB)

foreach(folder os/checksum os/text adapters/calendar adapters/replication adapters/security)
  add_subdirectory(${folder})
endforeach()

if(PEERQ_WITH_TESTKIT)
  peerq_library(peerq_testkit peerq_testkit)
  target_link_libraries(peerq_testkit PUBLIC peerq_core)
  if(type STREQUAL "SHARED_LIBRARY") # its headers declare nearly all that it defines, without PEERQ_API
    set_target_properties(peerq_testkit PROPERTIES CXX_VISIBILITY_PRESET default)
  endif()
  peerq_build_on_demand(peerq_testkit)
  add_subdirectory(testkit)
else()
  # Code that uses the target gets an error that names the option (peerq/base/export.hpp).
  add_library(peerq_testkit INTERFACE)
  target_link_libraries(peerq_testkit INTERFACE peerq_core)
  target_compile_definitions(peerq_testkit INTERFACE PEERQ_WITHOUT_TESTKIT)
endif()
add_library(peerq::testkit ALIAS peerq_testkit)
set_target_properties(peerq_testkit PROPERTIES EXPORT_NAME testkit)
