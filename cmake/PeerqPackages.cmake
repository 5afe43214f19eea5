# Debian packages, one for each install component: the C library, the development files and the tool.
# `./run package DIR` builds them with the preset `package`. The C++ libraries are static, because Debian
# lacks the libstdc++ that shared ones would need.
if(BUILD_SHARED_LIBS OR PEERQ_PLANTS OR NOT (PEERQ_INSTALL AND TARGET peerq_pages AND PEERQ_WITH_HTTP
    AND PEERQ_WITH_C AND PEERQ_WITH_TESTKIT AND PEERQ_LMDB_IS_BUNDLED AND PEERQ_RAFT_IS_BUNDLED))
  message(FATAL_ERROR "PEERQ_PACKAGES needs the options of the preset `package`: use ./run package DIR.")
endif()
add_subdirectory(tools/package EXCLUDE_FROM_ALL) # which also leaves its install rules out

set(PEERQ_PACKAGE_MAINTAINER "peerq maintainers <maintainers@peerq.invalid>" CACHE STRING
  "The Maintainer field of the Debian packages")

set(debian "${CMAKE_CURRENT_LIST_DIR}/debian")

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
set(CPACK_DEBIAN_PACKAGE_GENERATE_SHLIBS ON)
set(CPACK_DEBIAN_PACKAGE_GENERATE_SHLIBS_POLICY ">=")
set(CPACK_COMPONENTS_ALL "")

# peerq_package(<component> <name> SECTION <s> DESCRIPTION <lines>... DEPENDS <packages>...
#               [EMBEDS <packages>...])
# DEPENDS adds to what dpkg-shlibdeps finds. EMBEDS names further packages whose code is compiled in; their
# copyright files are shipped too.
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
  foreach(embedded libcapnp-dev libfmt-dev libutfcpp-dev libxxhash-dev ${arg_EMBEDS})
    file(REAL_PATH "/usr/share/doc/${embedded}/copyright" notice)
    install(FILES "${notice}" RENAME "copyright.${embedded}" ${into_docs})
  endforeach()
  install(DIRECTORY "${PEERQ_BUNDLED_LICENSES}" ${into_docs})
endfunction()

get_target_property(c_soversion peerq_c SOVERSION)
set(c_package "libpeerq-c${c_soversion}")
peerq_package(c_library ${c_package} SECTION libs
  DESCRIPTION
    "peerq is a library for durable message queues. This package has the shared"
    "library of its C interface, which programs in other languages use too."
  DEPENDS tzdata)

# peerq/fmt.hpp includes fmt, and peerq/asio.hpp Boost.
peerq_package(development libpeerq-dev SECTION libdevel
  DESCRIPTION
    "peerq is a library for durable message queues. This package has the C++ and C"
    "headers, the static C++ libraries, which need libstdc++ 16, and the files for"
    "CMake and pkg-config."
  DEPENDS "${c_package} (= ${PROJECT_VERSION})" "libc6-dev | libc-dev" libcapnp-dev capnproto libfmt-dev
    libsodium-dev libssl-dev pkg-config prometheus-cpp-dev zlib1g-dev
    "libboost-dev (>= 1.83) | libboost${Boost_VERSION_MAJOR}.${Boost_VERSION_MINOR}-dev"
  EMBEDS nlohmann-json3-dev)

peerq_package(tool peerq SECTION net
  DESCRIPTION
    "The peerq command serves message queues and manages them. The package includes"
    "a systemd service, which is not enabled on installation."
  DEPENDS adduser tzdata
  EMBEDS libcli11-dev nlohmann-json3-dev prometheus-cpp-dev)
set(CPACK_DEBIAN_TOOL_PACKAGE_CONTROL_EXTRA
  "${debian}/conffiles" "${debian}/postinst" "${debian}/prerm" "${debian}/postrm")
install(FILES "${debian}/peerq.service" DESTINATION lib/systemd/system COMPONENT tool EXCLUDE_FROM_ALL)
install(FILES "${debian}/peerq.conf" DESTINATION /etc/peerq COMPONENT tool EXCLUDE_FROM_ALL)
install(CODE "execute_process(COMMAND_ERROR_IS_FATAL ANY
  COMMAND gzip -9nf \"\$ENV{DESTDIR}\${CMAKE_INSTALL_PREFIX}/${CMAKE_INSTALL_MANDIR}/man1/peerq.1\")"
  COMPONENT tool EXCLUDE_FROM_ALL)

include(CPack)
