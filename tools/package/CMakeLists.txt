# How `./run package` links its files. All come from the objects of the static libraries and the tool, so
# nothing is compiled twice. `cmake --install` on this folder of the build tree installs the archive.

# The archive's shared libraries need objects that export the API.
target_compile_definitions(peerq_core PUBLIC $<BUILD_INTERFACE:PEERQ_SHARED>)
set_target_properties(peerq_testkit PROPERTIES CXX_VISIBILITY_PRESET default)

# Debian's shared Cap'n Proto and prometheus-cpp would load its libstdc++, and its static Cap'n Proto cannot
# be part of a shared library. tools/dev/package.sh unpacks the sources of the installed versions here.
set(unpacked "${PROJECT_BINARY_DIR}/debian_sources")
set(kj arena array common debug encoding exception hash io list memory mutex refcount source-location string
  table time units)
set(capnp any arena blob layout list message)
list(TRANSFORM kj REPLACE ".+" "libcapnp-dev/src/kj/\\0.c++")
list(TRANSFORM capnp REPLACE ".+" "libcapnp-dev/src/capnp/\\0.c++")
set(sources ${kj} ${capnp}
  prometheus-cpp-dev/core/src/serializer.cc prometheus-cpp-dev/core/src/text_serializer.cc)
list(TRANSFORM sources PREPEND "${unpacked}/")
set_source_files_properties(${sources} PROPERTIES GENERATED ON)

add_library(peerq_dependencies OBJECT ${sources})
set_target_properties(peerq_dependencies PROPERTIES CXX_STANDARD 17 POSITION_INDEPENDENT_CODE ON)
target_compile_options(peerq_dependencies PRIVATE
  -w -ffunction-sections -fno-semantic-interposition -fstack-protector-strong)
target_include_directories(peerq_dependencies PRIVATE "${unpacked}/libcapnp-dev/src")
find_package(PkgConfig REQUIRED)
pkg_check_modules(linked REQUIRED QUIET libsodium libssl)
list(REMOVE_ITEM linked_STATIC_LIBRARIES dl pthread) # parts of the C library
list(TRANSFORM linked_STATIC_LIBRARIES REPLACE "^([^:].*)$" ":lib\\1.a")
list(TRANSFORM linked_STATIC_LIBRARIES PREPEND -l)
add_library(peerq_linked_in STATIC $<TARGET_OBJECTS:peerq_dependencies>) # a link takes only what it uses
set_target_properties(peerq_linked_in PROPERTIES LINKER_LANGUAGE CXX)
target_link_libraries(peerq_linked_in INTERFACE ${linked_STATIC_LIBRARIES})

# conda-forge's g++ would write the path of its libraries into every file. Its built-in command does not.
execute_process(COMMAND "${CMAKE_CXX_COMPILER}" -dumpspecs OUTPUT_VARIABLE specs COMMAND_ERROR_IS_FATAL ANY)
string(REGEX MATCH "\\*link_command:(\n[^\n]+)+\n" specs "${specs}")
file(WRITE "${CMAKE_CURRENT_BINARY_DIR}/link.specs" "${specs}")
set(link_options "-specs=${CMAKE_CURRENT_BINARY_DIR}/link.specs"
  LINKER:--as-needed,--gc-sections,--exclude-libs=ALL,--undefined=__cxa_pure_virtual)

# The tool and the C library of the Debian packages use the system's OpenSSL and libsodium. libgcc stays
# shared, because glibc unwinds a cancelled thread with the system's copy.
foreach(target peerq_c peerq_peerq)
  target_sources(${target} PRIVATE $<TARGET_OBJECTS:peerq_dependencies>)
  target_link_options(${target} PRIVATE ${link_options} -static-libstdc++)
endforeach()

# peerq_relink(<target> <parts>...): links the objects of other targets with their dependencies. The map
# tells package.sh whose licences to include.
function(peerq_relink target)
  foreach(part IN LISTS ARGN)
    target_sources(${target} PRIVATE $<TARGET_OBJECTS:${part}>)
    add_dependencies(${target} ${part})
  endforeach()
  if(peerq_core IN_LIST ARGN)
    peerq_use_zones(${target})
  endif()
  target_sources(${target} PRIVATE certificate_bundle.c $<TARGET_OBJECTS:peerq_bundled_fmt>)
  set_target_properties(${target} PROPERTIES LINKER_LANGUAGE CXX POSITION_INDEPENDENT_CODE ON)
  target_link_libraries(${target} PRIVATE peerq_linked_in)
  target_link_options(${target} PRIVATE -s ${link_options}
    LINKER:--wrap=X509_get_default_cert_file "LINKER:-Map=${CMAKE_CURRENT_BINARY_DIR}/${target}.map")
endfunction()

set(core peerq_core peerq_bundled_LMDB peerq_bundled_Raft)
set(tool peerq_peerq peerq_http ${PEERQ_TRANSPORTS} ${core})

add_executable(peerq_static static_resolver.c)
peerq_relink(peerq_static ${tool})
# conda-forge's libstdc++ refers to these weakly, so a static link would leave them null.
set(threads cond_broadcast cond_destroy cond_signal cond_wait create detach getspecific join key_create
  key_delete mutex_lock mutex_unlock once rwlock_rdlock rwlock_unlock rwlock_wrlock setspecific)
list(TRANSFORM threads PREPEND LINKER:--undefined=pthread_)
target_link_options(peerq_static PRIVATE -static-pie ${threads})

set(BUILD_SHARED_LIBS ON)
set(CMAKE_INSTALL_LIBDIR lib)
set(CMAKE_SKIP_INSTALL_RPATH OFF)
set(CMAKE_BUILD_WITH_INSTALL_RPATH ON)

# peerq_archive_library(<library> <further parts>...): archive_<library>, with the same file name and
# interface as the library.
function(peerq_archive_library library)
  set(target archive_${library})
  add_library(${target} SHARED)
  set_target_properties(${target} PROPERTIES OUTPUT_NAME ${library})
  foreach(property OUTPUT_NAME EXPORT_NAME VERSION SOVERSION INSTALL_RPATH LINK_OPTIONS LINK_DEPENDS
      INTERFACE_COMPILE_FEATURES)
    get_target_property(value ${library} ${property})
    if(value)
      set_property(TARGET ${target} PROPERTY ${property} "${value}")
    endif()
  endforeach()
  if(NOT library STREQUAL "peerq_c") # whose LINK_OPTIONS have its own exports, and -static-libstdc++
    peerq_limit_exports(${target})
  endif()
  peerq_relink(${target} ${ARGV})
endfunction()

peerq_archive_library(${core})
target_link_libraries(archive_peerq_core PUBLIC Threads::Threads)
target_compile_definitions(archive_peerq_core INTERFACE PEERQ_SHARED)
foreach(library ${PEERQ_TRANSPORTS} peerq_http peerq_testkit)
  peerq_archive_library(${library})
  target_link_libraries(archive_${library} PUBLIC archive_peerq_core)
endforeach()
peerq_archive_library(peerq_c ${core} ${PEERQ_TRANSPORTS})

# Each of these has its own OpenSSL. No object of OpenSSL passes from one library to another.
foreach(target archive_peerq_tcp archive_peerq_http archive_peerq_c)
  target_sources(${target} PRIVATE private_openssl.c)
endforeach()
foreach(target archive_peerq_tcp archive_peerq_http)
  target_link_options(${target} PRIVATE LINKER:-z,nodelete,--wrap=atexit)
endforeach()

add_library(archive_peerq_all INTERFACE)
set_target_properties(archive_peerq_all PROPERTIES EXPORT_NAME peerq)
foreach(library peerq_core ${PEERQ_TRANSPORTS})
  target_link_libraries(archive_peerq_all INTERFACE archive_${library})
endforeach()

add_executable(archive_tool private_openssl.c)
peerq_relink(archive_tool ${tool})
target_link_options(archive_tool PRIVATE -static-libstdc++)
set_target_properties(archive_tool PROPERTIES OUTPUT_NAME peerq
  RUNTIME_OUTPUT_DIRECTORY "${CMAKE_CURRENT_BINARY_DIR}")

add_custom_target(peerq_archive)
list(TRANSFORM PEERQ_TRANSPORTS PREPEND archive_ OUTPUT_VARIABLE transports)
add_dependencies(peerq_archive archive_tool archive_peerq_c archive_peerq_http archive_peerq_testkit
  ${transports} peerq_pages)

set(peerq_variant archive_)
set(peerq_pc_rpath " -Wl,-rpath,\${libdir}")
include(PeerqInstall)
install(TARGETS archive_tool)
install(FILES "${PROJECT_BINARY_DIR}/tools/pages/peerq.1" DESTINATION share/man/man1)
install(FILES "${PROJECT_BINARY_DIR}/tools/pages/peerq" DESTINATION share/bash-completion/completions)
install(FILES archive_readme.txt RENAME README.txt DESTINATION .)
install(FILES "${PROJECT_SOURCE_DIR}/examples/hello.cpp" DESTINATION "${CMAKE_INSTALL_DOCDIR}")
