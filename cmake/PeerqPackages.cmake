# Debian packages, one for each install component: the C++ libraries, the C library, the development files and
# the tool. `./run package DIR` builds them with the preset `package`.
if(NOT BUILD_SHARED_LIBS OR NOT PEERQ_INSTALL OR PEERQ_PLANTS)
  message(FATAL_ERROR "PEERQ_PACKAGES needs BUILD_SHARED_LIBS=ON, PEERQ_INSTALL=ON and PEERQ_PLANTS=OFF.")
endif()
set(PEERQ_PACKAGE_MAINTAINER "peerq maintainers <maintainers@peerq.invalid>" CACHE STRING
  "The Maintainer field of the Debian packages")

set(debian "${CMAKE_CURRENT_LIST_DIR}/debian")
get_target_property(soversion peerq_core SOVERSION)
set(library_package "libpeerq${soversion}")

set(CPACK_GENERATOR DEB)
set(CPACK_VERBATIM_VARIABLES ON)
set(CPACK_PACKAGE_NAME peerq)
set(CPACK_PACKAGE_VERSION "${PROJECT_VERSION}")
set(CPACK_PACKAGE_CONTACT "${PEERQ_PACKAGE_MAINTAINER}")
set(CPACK_PACKAGE_DESCRIPTION_SUMMARY "embeddable durable message queue")
set(CPACK_STRIP_FILES ON)
set(CPACK_DEB_COMPONENT_INSTALL ON)
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_SOURCE peerq)
set(CPACK_DEBIAN_PACKAGE_CONTROL_STRICT_PERMISSION ON)
set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS_PRIVATE_DIRS
  "${PROJECT_BINARY_DIR}/lib" "${PROJECT_BINARY_DIR}/lib/http" "${PROJECT_BINARY_DIR}/transports")
set(CPACK_DEBIAN_PACKAGE_GENERATE_SHLIBS ON)
set(CPACK_DEBIAN_PACKAGE_GENERATE_SHLIBS_POLICY ">=")
set(CPACK_COMPONENTS_ALL "")

# peerq_package(<component> <name> SECTION <s> DESCRIPTION <lines>... DEPENDS <packages>...
#               [EMBEDS <packages>...])
# DEPENDS adds to what dpkg-shlibdeps finds. EMBEDS names packages whose code is compiled in; their copyright
# files are shipped too.
function(peerq_package component name)
  cmake_parse_arguments(arg "" "SECTION" "DESCRIPTION;DEPENDS;EMBEDS" ${ARGN})
  string(TOUPPER "CPACK_DEBIAN_${component}" prefix)
  list(JOIN arg_DEPENDS ", " depends)
  list(JOIN arg_DESCRIPTION "\n" description)
  set(CPACK_COMPONENTS_ALL ${CPACK_COMPONENTS_ALL} ${component} PARENT_SCOPE)
  set(${prefix}_PACKAGE_NAME "${name}" PARENT_SCOPE)
  set(${prefix}_PACKAGE_SECTION "${arg_SECTION}" PARENT_SCOPE)
  set(${prefix}_PACKAGE_DEPENDS "${depends}" PARENT_SCOPE)
  set(${prefix}_DESCRIPTION "${description}" PARENT_SCOPE)
  set(into_docs DESTINATION "share/doc/${name}" COMPONENT ${component} EXCLUDE_FROM_ALL)
  install(FILES "${debian}/copyright" ${into_docs})
  foreach(embedded IN LISTS arg_EMBEDS)
    file(REAL_PATH "/usr/share/doc/${embedded}/copyright" notice)
    install(FILES "${notice}" RENAME "copyright.${embedded}" ${into_docs})
  endforeach()
  # In the package's own folder, so that the libraries of two versions can be installed together.
  if(arg_SECTION STREQUAL "libs" AND (PEERQ_LMDB_IS_BUNDLED OR PEERQ_RAFT_IS_BUNDLED))
    install(DIRECTORY "${PEERQ_BUNDLED_LICENSES}" ${into_docs})
  endif()
endfunction()

# dpkg-shlibdeps goes by symbols, and would accept versions that Node::open refuses.
set(library_needs tzdata)
if(NOT PEERQ_LMDB_IS_BUNDLED)
  list(APPEND library_needs "liblmdb0 (>= 0.9.24)")
endif()
if(PEERQ_WITH_CLUSTER AND NOT PEERQ_RAFT_IS_BUNDLED)
  list(APPEND library_needs "libraft0 (>= 0.22.1)")
endif()
set(library_embeds libxxhash-dev libutfcpp-dev libcapnp-dev)
if(PEERQ_WITH_C)
  get_target_property(c_soversion peerq_c SOVERSION)
  set(c_package "libpeerq-c${c_soversion}")
  peerq_package(c_library ${c_package} SECTION libs
    DESCRIPTION
      "peerq is a library for durable message queues. This package has the shared"
      "library of its C interface, which programs in other languages use too."
    DEPENDS ${library_needs}
    EMBEDS ${library_embeds})
endif()
if(PEERQ_WITH_HTTP)
  list(APPEND library_embeds nlohmann-json3-dev)
endif()
peerq_package(library ${library_package} SECTION libs
  DESCRIPTION
    "peerq is a C++20 library for durable message queues, in one process, behind a"
    "server or in a Raft cluster. This package has the shared libraries."
  DEPENDS ${library_needs}
  EMBEDS ${library_embeds})

# The shared libraries hide their dependencies, so find_package(peerq) needs only threads and Boost's headers.
# peerq/fmt.hpp includes fmt.
set(development_needs "${library_package} (= ${PROJECT_VERSION})" "libc6-dev | libc-dev" libfmt-dev)
if(PEERQ_WITH_C)
  list(APPEND development_needs "${c_package} (= ${PROJECT_VERSION})")
endif()
if(PEERQ_WITH_TCP)
  list(APPEND development_needs
    "libboost-dev (>= 1.83) | libboost${Boost_VERSION_MAJOR}.${Boost_VERSION_MINOR}-dev")
endif()
peerq_package(development libpeerq-dev SECTION libdevel
  DESCRIPTION
    "peerq is a C++20 library for durable message queues. This package has the"
    "C++ and C headers, and the files for CMake and pkg-config."
  DEPENDS ${development_needs})
set(CPACK_DEBIAN_DEVELOPMENT_PACKAGE_SUGGESTS "g++, cmake, pkg-config")

if(PEERQ_BUILD_TOOLS)
  peerq_package(tool peerq SECTION net
    DESCRIPTION
      "The peerq command serves message queues and manages them. The package includes"
      "a systemd service, which is not enabled on installation."
    DEPENDS "${library_package} (= ${PROJECT_VERSION})" adduser
    EMBEDS libcli11-dev nlohmann-json3-dev)
  set(CPACK_DEBIAN_TOOL_PACKAGE_CONTROL_EXTRA
    "${debian}/conffiles" "${debian}/postinst" "${debian}/prerm" "${debian}/postrm")
  install(FILES "${debian}/peerq.service" DESTINATION lib/systemd/system COMPONENT tool EXCLUDE_FROM_ALL)
  install(FILES "${debian}/peerq.conf" DESTINATION /etc/peerq COMPONENT tool EXCLUDE_FROM_ALL)
endif()
if(TARGET peerq_pages)
  install(CODE "execute_process(COMMAND_ERROR_IS_FATAL ANY
    COMMAND gzip -9nf \"\$ENV{DESTDIR}\${CMAKE_INSTALL_PREFIX}/${CMAKE_INSTALL_MANDIR}/man1/peerq.1\")"
    COMPONENT tool EXCLUDE_FROM_ALL)
endif()

if(TARGET peerq_pages AND PEERQ_WITH_HTTP AND PEERQ_WITH_C AND PEERQ_WITH_TESTKIT
    AND PEERQ_LMDB_IS_BUNDLED AND PEERQ_RAFT_IS_BUNDLED)
  add_subdirectory(tools/package EXCLUDE_FROM_ALL) # which also leaves its install rules out
endif()

include(CPack)
