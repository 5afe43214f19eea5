# peerq as its users get it: installed, static and shared, by find_package and pkg-config; and inside another
# project's build, by add_subdirectory and FetchContent. README's first program is taken from README's text.

# Projects that build peerq again start with this cache: they bundle what this build bundles, from the same
# sources, and never download.
set(cache "set(PEERQ_DOWNLOAD OFF CACHE BOOL \"\")\n")
foreach(id LMDB RAFT)
  if(PEERQ_${id}_IS_BUNDLED)
    string(APPEND cache "set(PEERQ_BUNDLE_${id} ON CACHE BOOL \"\")\n"
      "set(PEERQ_${id}_SOURCE \"${PEERQ_${id}_FOLDER}\" CACHE STRING \"\")\n")
  endif()
endforeach()
file(CONFIGURE OUTPUT "${PROJECT_BINARY_DIR}/packaging/cache.cmake" CONTENT "${cache}")

# In quarters of a core (tools/dev/tests.sh): what builds the library counts twice.
set(script "${CMAKE_CURRENT_SOURCE_DIR}/packaging.sh")
function(peerq_packaging_test name step)
  set(quarters 3)
  if(step MATCHES "^(install_shared|fetch_static)$")
    set(quarters 6)
  endif()
  add_test(NAME "packaging: ${name}"
    COMMAND "${script}" "${PROJECT_SOURCE_DIR}" "${PROJECT_BINARY_DIR}" ${step})
  # The shared library needs another build of all sources, so it is left to ./run soak --only matrix.
  set(label packaging)
  if("installed_shared" IN_LIST ARGN)
    set(label matrix)
  endif()
  set_tests_properties("packaging: ${name}" PROPERTIES
    LABELS ${label} TIMEOUT 1200 PROCESSORS ${quarters}
    ENVIRONMENT "CXX=${CMAKE_CXX_COMPILER};CCACHE_NOHASHDIR=1" ${ARGN})
endfunction()

peerq_packaging_test("the static library installs" install_static FIXTURES_SETUP installed_static)
peerq_packaging_test("FetchContent builds the shared library and the README's first program, and installs"
  install_shared FIXTURES_SETUP installed_shared)
foreach(kind static shared)
  peerq_packaging_test("find_package gives a program the ${kind} library" find_package_${kind}
    FIXTURES_REQUIRED installed_${kind})
  if(PEERQ_WITH_C)
    peerq_packaging_test("the C program of the manual runs with the ${kind} installation" c_${kind}
      FIXTURES_REQUIRED installed_${kind})
  endif()
  if(PEERQ_WITH_HTTP)
    peerq_packaging_test("a program serves SQS with the installed ${kind} peerq::http" http_${kind}
      FIXTURES_REQUIRED installed_${kind})
  endif()
endforeach()
peerq_packaging_test("the shared library shows only names of peerq" exported_names
  FIXTURES_REQUIRED installed_shared)
# Other combinations of the same steps are left to ./run soak --only matrix.
peerq_packaging_test("FetchContent builds a minimal peerq, which refuses what was left out" minimal_shared
  FIXTURES_REQUIRED installed_shared)
peerq_packaging_test("pkg-config gives a program the static library" pkg_config_static
  LABELS matrix FIXTURES_REQUIRED installed_static)
peerq_packaging_test("pkg-config gives a program the shared library" pkg_config_shared
  FIXTURES_REQUIRED installed_shared)
peerq_packaging_test("a program with spdlog and another major version of fmt links the static library" own_fmt
  LABELS matrix FIXTURES_REQUIRED installed_static)
peerq_packaging_test("add_subdirectory gives the same targets" add_subdirectory LABELS matrix)
peerq_packaging_test("FetchContent builds the static library and the README's first program" fetch_static
  LABELS matrix FIXTURES_SETUP fetched_static)
peerq_packaging_test("FetchContent builds a minimal static peerq, which refuses what was left out"
  minimal_static LABELS matrix FIXTURES_REQUIRED fetched_static)
peerq_packaging_test("a program without exceptions builds and runs" no_exceptions
  FIXTURES_REQUIRED installed_static)
peerq_packaging_test("a program with the thread sanitizer gets reports only of its own races" thread_sanitizer
  FIXTURES_REQUIRED installed_static)
peerq_packaging_test("the first program of the README builds and runs" readme
  FIXTURES_REQUIRED installed_static)
add_subdirectory(readme)

# These only configure, with stand-ins for the sources of LMDB and libraft.
function(peerq_dependencies_test name step)
  add_test(NAME "packaging: ${name}"
    COMMAND "${CMAKE_CURRENT_SOURCE_DIR}/dependencies.sh" "${PROJECT_SOURCE_DIR}" "${PROJECT_BINARY_DIR}"
      ${step})
  set_tests_properties("packaging: ${name}" PROPERTIES
    LABELS packaging TIMEOUT 300 PROCESSORS 2 ENVIRONMENT "CXX=${CMAKE_CXX_COMPILER}" ${ARGN})
endfunction()

peerq_dependencies_test("LMDB and libraft are bundled if the system's do not fit, or on request" choice
  LABELS matrix)
peerq_dependencies_test("each failure to get the bundled sources names the option that avoids it" sources
  LABELS matrix)
peerq_dependencies_test("each missing dependency names the option that avoids it" missing)
peerq_dependencies_test("package files that refuse an earlier major version are accepted" major_versions)
peerq_dependencies_test("the installed package names the option for a missing dependency" installed
  FIXTURES_REQUIRED installed_static)
