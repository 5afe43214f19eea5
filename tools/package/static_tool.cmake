# peerq_static: the tool as one file that loads no library. It is linked from the objects of the shared
# libraries and of the tool, so nothing of peerq is compiled twice. `./run package` builds it.

# Debian has fmt, date and prometheus-cpp only as shared libraries. tools/dev/package.sh unpacks the sources
# of the installed versions here.
set(unpacked "${PROJECT_BINARY_DIR}/debian_sources")
set(sources "${unpacked}/libfmt-dev/src/format.cc" "${unpacked}/libhowardhinnant-date-dev/src/tz.cpp"
  "${unpacked}/prometheus-cpp-dev/core/src/serializer.cc"
  "${unpacked}/prometheus-cpp-dev/core/src/text_serializer.cc")
set_source_files_properties(${sources} PROPERTIES GENERATED ON)

add_executable(peerq_static EXCLUDE_FROM_ALL "${CMAKE_CURRENT_LIST_DIR}/any_distribution.c" ${sources})
set_target_properties(peerq_static PROPERTIES CXX_STANDARD 20 POSITION_INDEPENDENT_CODE ON)
target_compile_definitions(peerq_static PRIVATE
  $<TARGET_PROPERTY:date::date-tz,INTERFACE_COMPILE_DEFINITIONS>)
foreach(part peerq_peerq peerq_http ${PEERQ_TRANSPORTS} peerq_core)
  target_sources(peerq_static PRIVATE $<TARGET_OBJECTS:${part}>)
  add_dependencies(peerq_static ${part})
endforeach()

foreach(package LMDB Raft)
  if(TARGET peerq_bundled_${package})
    target_link_libraries(peerq_static PRIVATE peerq_bundled_${package})
  else()
    string(TOLOWER ${package} name)
    target_link_libraries(peerq_static PRIVATE ${name})
  endif()
endforeach()
find_package(PkgConfig REQUIRED)
pkg_check_modules(linked REQUIRED QUIET capnp libsodium libssl)
target_link_libraries(peerq_static PRIVATE ${linked_STATIC_LIBRARIES})
# The map tells package.sh whose licences to include.
target_link_options(peerq_static PRIVATE
  -static-pie -s LINKER:--gc-sections "LINKER:-Map=${PROJECT_BINARY_DIR}/peerq_static.map")
