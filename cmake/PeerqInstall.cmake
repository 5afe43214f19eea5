# Install rules: headers, libraries, the CMake package and the pkg-config files, all with the same names.
# The components `c_library` and `development` become separate packages (PeerqPackages.cmake).
#
# tools/package includes this file again for the archive. It sets peerq_variant to the prefix of its targets'
# names, and peerq_pc_rpath to the linker option with which a program finds the libraries.
include(CMakePackageConfigHelpers)

set(config_dir "${CMAKE_INSTALL_LIBDIR}/cmake/peerq")
install(DIRECTORY "${PROJECT_SOURCE_DIR}/include/peerq" DESTINATION "${CMAKE_INSTALL_INCLUDEDIR}"
  COMPONENT development FILES_MATCHING PATTERN "*.hpp" PATTERN "*.ipp")
set(targets peerq_core ${PEERQ_TRANSPORTS} peerq_all peerq_testkit)
list(TRANSFORM targets PREPEND "${peerq_variant}")
install(TARGETS ${targets} EXPORT ${peerq_variant}peerqTargets
  LIBRARY DESTINATION "${CMAKE_INSTALL_LIBDIR}" COMPONENT library NAMELINK_COMPONENT development
  ARCHIVE DESTINATION "${CMAKE_INSTALL_LIBDIR}" COMPONENT development
  INCLUDES DESTINATION "${CMAKE_INSTALL_INCLUDEDIR}")
install(EXPORT ${peerq_variant}peerqTargets FILE peerqTargets.cmake NAMESPACE peerq::
  DESTINATION "${config_dir}" COMPONENT development)
if(PEERQ_WITH_HTTP) # in a file of its own, which is read only where its dependencies are found
  install(TARGETS ${peerq_variant}peerq_http EXPORT ${peerq_variant}peerqHttpTargets
    LIBRARY DESTINATION "${CMAKE_INSTALL_LIBDIR}" COMPONENT library NAMELINK_COMPONENT development
    ARCHIVE DESTINATION "${CMAKE_INSTALL_LIBDIR}" COMPONENT development)
  install(EXPORT ${peerq_variant}peerqHttpTargets FILE peerqHttpTargets.cmake NAMESPACE peerq::
    DESTINATION "${config_dir}" COMPONENT development)
endif()
if(PEERQ_WITH_C) # in a file of its own too, because it needs no other package
  install(FILES "${PROJECT_SOURCE_DIR}/include/peerq.h" DESTINATION "${CMAKE_INSTALL_INCLUDEDIR}"
    COMPONENT development)
  install(TARGETS ${peerq_variant}peerq_c EXPORT ${peerq_variant}peerqCTargets
    LIBRARY DESTINATION "${CMAKE_INSTALL_LIBDIR}" COMPONENT c_library NAMELINK_COMPONENT development
    INCLUDES DESTINATION "${CMAKE_INSTALL_INCLUDEDIR}")
  install(EXPORT ${peerq_variant}peerqCTargets FILE peerqCTargets.cmake NAMESPACE peerq::
    DESTINATION "${config_dir}" COMPONENT development)
endif()

if(NOT DEFINED BUILD_SHARED_LIBS)
  set(BUILD_SHARED_LIBS OFF)
endif()
configure_package_config_file("${PROJECT_SOURCE_DIR}/cmake/peerqConfig.cmake.in"
  "${CMAKE_CURRENT_BINARY_DIR}/peerqConfig.cmake" INSTALL_DESTINATION "${config_dir}")
# A program that follows the manual of the last release keeps working, so its request accepts this version.
write_basic_package_version_file("${CMAKE_CURRENT_BINARY_DIR}/peerqConfigVersion.cmake"
  COMPATIBILITY SameMajorVersion)
install(FILES
  "${CMAKE_CURRENT_BINARY_DIR}/peerqConfig.cmake"
  "${CMAKE_CURRENT_BINARY_DIR}/peerqConfigVersion.cmake"
  "${PROJECT_SOURCE_DIR}/cmake/FindLMDB.cmake"
  "${PROJECT_SOURCE_DIR}/cmake/FindPrometheusCore.cmake"
  "${PROJECT_SOURCE_DIR}/cmake/FindRaft.cmake"
  "${PROJECT_SOURCE_DIR}/cmake/FindSodium.cmake"
  "${PROJECT_SOURCE_DIR}/cmake/PeerqCapnProtoQuirk.cmake"
  "${PROJECT_SOURCE_DIR}/cmake/PeerqVersions.cmake"
  "${PROJECT_SOURCE_DIR}/lib/adapters/storage/lmdb/lmdb_version.hpp"
  DESTINATION "${config_dir}" COMPONENT development)
install(FILES "${PROJECT_SOURCE_DIR}/cmake/tsan.supp" DESTINATION "${CMAKE_INSTALL_DATADIR}/peerq"
  COMPONENT development)
install(FILES "${PROJECT_SOURCE_DIR}/LICENSE" DESTINATION "${CMAKE_INSTALL_DOCDIR}")
foreach(id LMDB RAFT)
  if(PEERQ_${id}_IS_BUNDLED)
    string(TOLOWER ${id} name)
    install(DIRECTORY "${PEERQ_BUNDLED_LICENSES}/${name}" DESTINATION "${CMAKE_INSTALL_DOCDIR}/licenses")
  endif()
endforeach()

# One .pc file per target: peerq (core and transports), peerq-core, each transport, peerq-testkit, peerq-http,
# peerq-c.
function(peerq_pkg_config name description libs requires)
  set(PC_NAME "${name}")
  set(PC_DESCRIPTION "${description}")
  set(PC_LIBS "${libs}")
  set(PC_REQUIRES "${requires}")
  set(PC_CFLAGS "-I\${includedir}")
  if(BUILD_SHARED_LIBS AND NOT name STREQUAL "peerq-c")
    string(APPEND PC_CFLAGS " -DPEERQ_SHARED")
  endif()
  # Relative to the file itself, so that the installed tree can be moved.
  set(PC_PREFIX "${CMAKE_INSTALL_PREFIX}")
  cmake_path(IS_ABSOLUTE CMAKE_INSTALL_LIBDIR absolute)
  if(NOT absolute)
    file(RELATIVE_PATH PC_PREFIX "/${CMAKE_INSTALL_LIBDIR}/pkgconfig" "/")
    set(PC_PREFIX "\${pcfiledir}/${PC_PREFIX}")
  endif()
  foreach(kind LIB INCLUDE)
    set(dir "${CMAKE_INSTALL_${kind}DIR}")
    cmake_path(IS_ABSOLUTE dir absolute)
    if(NOT absolute)
      set(dir "\${prefix}/${dir}")
    endif()
    set(PC_${kind}DIR "${dir}")
  endforeach()
  configure_file("${PROJECT_SOURCE_DIR}/cmake/peerq.pc.in" "${CMAKE_CURRENT_BINARY_DIR}/${name}.pc" @ONLY)
  install(FILES "${CMAKE_CURRENT_BINARY_DIR}/${name}.pc" DESTINATION "${CMAKE_INSTALL_LIBDIR}/pkgconfig"
    COMPONENT development)
endfunction()

if(BUILD_SHARED_LIBS)
  set(requires "")
  set(libs "-lpeerq${peerq_pc_rpath}")
else()
  set(requires "Requires: capnp, libsodium")
  if(PEERQ_WITH_CLUSTER AND NOT PEERQ_RAFT_IS_BUNDLED)
    string(APPEND requires ", raft")
  endif()
  set(libs "-lpeerq")
  if(NOT PEERQ_LMDB_IS_BUNDLED) # only some distributions add one to LMDB
    cmake_path(GET LMDB_LIBRARY PARENT_PATH lmdb_dir)
    if(NOT lmdb_dir IN_LIST CMAKE_CXX_IMPLICIT_LINK_DIRECTORIES)
      string(APPEND libs " -L${lmdb_dir}")
    endif()
    string(APPEND libs " -llmdb")
  endif()
endif()
peerq_pkg_config(peerq-core "Embeddable durable message queue" "-L\${libdir} ${libs} -pthread" "${requires}")

# One for each transport: peerq-tcp, ... What a static one links itself is in a property of its target.
set(everything "peerq-core")
foreach(target IN LISTS PEERQ_TRANSPORTS)
  string(REPLACE "_" "-" name "${target}")
  set(libs "-L\${libdir} -l${target}")
  set(requires "Requires: peerq-core")
  if(NOT BUILD_SHARED_LIBS)
    string(APPEND libs " -ldl")
    get_target_property(own_requires ${target} PEERQ_PC_REQUIRES)
    if(own_requires)
      string(APPEND requires ", ${own_requires}")
    endif()
  endif()
  peerq_pkg_config(${name} "A transport of peerq" "${libs}" "${requires}")
  string(APPEND everything ", ${name}")
endforeach()
peerq_pkg_config(peerq "Embeddable durable message queue, with the headers for Asio"
  "" "Requires: ${everything}")
if(PEERQ_WITH_HTTP)
  set(libs "-L\${libdir} -lpeerq_http")
  set(requires "Requires: peerq-core")
  if(NOT BUILD_SHARED_LIBS)
    string(APPEND requires ", libssl, libcrypto, prometheus-cpp-core")
  endif()
  peerq_pkg_config(peerq-http "The SQS API, metrics and a dashboard for peerq" "${libs}" "${requires}")
endif()
if(PEERQ_WITH_C)
  peerq_pkg_config(peerq-c "The C interface of peerq" "-L\${libdir} -lpeerq_c${peerq_pc_rpath}" "")
endif()
if(PEERQ_WITH_TESTKIT)
  peerq_pkg_config(peerq-testkit "Virtual time and fault injection for users of peerq"
    "-L\${libdir} -lpeerq_testkit" "Requires: peerq-core")
endif()
