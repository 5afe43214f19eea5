# Helpers for tests/, benchmarks/, examples/ and tools/.

# The share of a core that a test needs, in quarters (tools/dev/tests.sh). Under a sanitizer, the tests
# outside the sample hardly wait.
set(peerq_test_quarters 2)
if(PEERQ_SANITIZE AND NOT PEERQ_TEST_SAMPLE)
  set(peerq_test_quarters 4)
endif()

# Catch2 lists the test cases by running the program, which a cross build leaves to ctest.
if(CMAKE_CROSSCOMPILING)
  set(CMAKE_CATCH_DISCOVER_TESTS_DISCOVERY_MODE PRE_TEST)
endif()

# peerq_only_sample(<list of sources>): with PEERQ_TEST_SAMPLE, leaves those that tests/sample.cmake lists.
function(peerq_only_sample list)
  if(NOT PEERQ_TEST_SAMPLE)
    return()
  endif()
  set(kept ${${list}})
  list(FILTER kept INCLUDE REGEX "/tests/unit/")
  peerq_only_with_threads(kept "^$")
  foreach(path IN LISTS peerq_sample_paths)
    set(matches ${${list}})
    list(FILTER matches INCLUDE REGEX "/tests/${path}")
    list(APPEND kept ${matches})
  endforeach()
  list(REMOVE_DUPLICATES kept)
  list(SORT kept)
  set(${list} "${kept}" PARENT_SCOPE)
endfunction()

# peerq_take_quick(<variable> <list of sources>): moves the sources that tests/quick.cmake lists to the
# variable. A tree with a sanitizer has no quick set.
function(peerq_take_quick variable list)
  set(taken "")
  set(rest ${${list}})
  if(NOT PEERQ_SANITIZE)
    foreach(path IN LISTS peerq_quick_paths)
      set(matches ${rest})
      list(FILTER matches INCLUDE REGEX "/tests/${path}")
      list(APPEND taken ${matches})
    endforeach()
    list(REMOVE_DUPLICATES taken)
    list(SORT taken)
    list(REMOVE_ITEM rest "" ${taken})
  endif()
  set(${variable} "${taken}" PARENT_SCOPE)
  set(${list} "${rest}" PARENT_SCOPE)
endfunction()

# peerq_quick_tests(NEEDS <target>... TESTS <expression>...): adds the calling folder's tests whose names
# match to the quick set, and the targets to what it builds.
function(peerq_quick_tests)
  cmake_parse_arguments(arg "" "" "NEEDS;TESTS" ${ARGN})
  add_dependencies(peerq_quick ${arg_NEEDS})
  get_property(tests DIRECTORY PROPERTY TESTS)
  foreach(expression IN LISTS arg_TESTS)
    set(matches ${tests})
    list(FILTER matches INCLUDE REGEX "${expression}")
    if(NOT matches)
      message(FATAL_ERROR "No test in ${CMAKE_CURRENT_SOURCE_DIR} matches ${expression}")
    endif()
    set_property(TEST ${matches} APPEND PROPERTY LABELS quick)
  endforeach()
endfunction()

# peerq_add_test_units(<target> <list>): adds the sources in units, and keeps some kinds apart. The engine's
# tests import its namespace into peerq::test, which makes some public names ambiguous. With the models or the
# tests of Asio, a unit of the usual size would need too much memory.
function(peerq_add_test_units target list)
  set(others ${${list}})
  foreach(path unit/engine harness/model integration/api/asio)
    cmake_path(GET path FILENAME kind)
    set(${kind} ${others})
    list(FILTER ${kind} INCLUDE REGEX "/tests/${path}")
    list(FILTER others EXCLUDE REGEX "/tests/${path}")
    peerq_add_program_units(${target} ${kind})
  endforeach()
  peerq_add_program_units(${target} others)
endfunction()

# peerq_test_support: what every test program links: tests/support and tests/harness, the libraries, and the
# private headers. A test may include "support/<x>.hpp", "wire/<x>.hpp" (of lib/), "transports/<m>/<x>.hpp"
# and everything public. peerq_quick_support is the part of it that the quick set needs.
function(peerq_test_support)
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS "${PROJECT_SOURCE_DIR}/tests/support/*.cpp"
    "${PROJECT_SOURCE_DIR}/tests/harness/*.cpp")
  list(FILTER sources EXCLUDE REGEX "/tests/harness/preload/")
  peerq_only_sample(sources)
  # Only this source is told the paths of the tree, so that a compiler cache serves all others to every tree.
  set(paths "${PROJECT_SOURCE_DIR}/tests/support/paths.cpp")
  set_property(SOURCE "${paths}" PROPERTY COMPILE_DEFINITIONS
    PEERQ_SOURCE_DIR="${PROJECT_SOURCE_DIR}" PEERQ_BINARY_DIR="${PROJECT_BINARY_DIR}")
  list(REMOVE_ITEM sources "${paths}")
  peerq_take_quick(quick sources)

  add_library(peerq_quick_support STATIC "${paths}")
  peerq_add_test_units(peerq_quick_support quick)
  peerq_target(peerq_quick_support)
  target_include_directories(peerq_quick_support PUBLIC
    "${PEERQ_PRIVATE_ROOT}" "${PROJECT_SOURCE_DIR}/tests" "${PROJECT_SOURCE_DIR}")
  target_include_directories(peerq_quick_support SYSTEM BEFORE PUBLIC ${PEERQ_CAPNP_COMPAT})
  target_link_libraries(peerq_quick_support PUBLIC
    peerq::testkit peerq::peerq fmt::fmt Catch2::Catch2 rapidcheck Boost::headers
    LMDB::LMDB Sodium::Sodium XxHash::headers CapnProto::capnp OpenSSL::SSL)

  add_library(peerq_test_support STATIC)
  peerq_add_program_units(peerq_test_support sources)
  peerq_target(peerq_test_support)
  target_link_libraries(peerq_test_support PUBLIC peerq_quick_support)

  add_library(peerq_test_main OBJECT "${PROJECT_SOURCE_DIR}/tests/main.cpp")
  peerq_target(peerq_test_main)
  target_link_libraries(peerq_test_main PUBLIC Catch2::Catch2)
  # Without a try block around each assertion: an unexpected exception still fails the test case.
  target_compile_definitions(peerq_test_main PUBLIC CATCH_CONFIG_FAST_COMPILE)
  # Catch2's macros use __COUNTER__.
  target_compile_options(peerq_test_main PUBLIC $<$<CXX_COMPILER_ID:Clang>:-Wno-c2y-extensions>)
endfunction()

# peerq_only_with_threads(<list of sources> <expression>): leaves those whose path matches, and those that
# start threads of their own.
function(peerq_only_with_threads list expression)
  set(kept)
  foreach(source IN LISTS ${list})
    file(STRINGS "${source}" own REGEX "^#include <(thread|future)>")
    if(own OR source MATCHES "${expression}")
      list(APPEND kept "${source}")
    endif()
  endforeach()
  set(${list} "${kept}" PARENT_SCOPE)
endfunction()

# peerq_add_test_sources(<target> <list> <library>...): compiles a suite's sources into the target.
function(peerq_add_test_sources target list)
  peerq_add_test_units(${target} ${list})
  peerq_target(${target})
  target_link_libraries(${target} PRIVATE ${ARGN} peerq_test_main)
endfunction()

# peerq_suite_programs(<suite> <sources> <libraries>): ${suite_program} has all of the suite's test cases. If
# some of its sources are in the quick set, the program peerq_quick_<suite> is linked from the same objects,
# and ctest runs their cases there. $not_quick_files is then a test spec for the other cases.
function(peerq_suite_programs name sources libraries)
  peerq_take_quick(quick sources)
  add_executable(${suite_program})
  peerq_add_test_sources(${suite_program} sources ${libraries} peerq_test_support)
  set(not_quick_files "" PARENT_SCOPE)
  if(NOT quick)
    return()
  endif()
  set(objects peerq_quick_${name}_objects)
  add_library(${objects} OBJECT)
  peerq_add_test_sources(${objects} quick ${libraries} peerq_quick_support)
  target_link_libraries(${suite_program} PRIVATE ${objects})
  add_executable(peerq_quick_${name})
  target_link_libraries(peerq_quick_${name} PRIVATE ${objects} ${libraries} peerq_test_main)
  add_dependencies(peerq_quick peerq_quick_${name})

  set(spec "")
  foreach(source IN LISTS quick)
    cmake_path(GET source STEM stem)
    set(namesakes ${sources})
    list(FILTER namesakes INCLUDE REGEX "/${stem}\\.cpp$")
    if(namesakes)
      message(FATAL_ERROR "${source} is in the quick set and ${namesakes} is not, but Catch2 selects files "
        "by their names alone. Rename one of them, or add both to tests/quick.cmake.")
    endif()
    string(APPEND spec "~[#${stem}]")
  endforeach()
  set(not_quick_files "${spec}" PARENT_SCOPE)
endfunction()

# peerq_test_suite(<folder> [TIMEOUT seconds] [WAYS ways] [USUAL_WAYS ways] [OTHER_WAYS ways]
# [THREADS expression] [PROGRAM name] [LIBRARIES targets]): the executable peerq_<name>, or PROGRAM, out of
# tests/<folder>. The suite's name is the last part of that path. LIBRARIES are those of peerq that only this
# suite links.
#
# THREADS: sources in the folder whose threads are the libraries'. The thread sanitizer has only these and
# those that start their own.
#
# WAYS: the values of PEERQ_TEST_WAY. A test case tagged [ways] is registered for each of them, one tagged
# [cluster] for each transport, unless it is tagged [not_<way>]. Most rules do not depend on the
# transport, so outside USUAL_WAYS only cases tagged [every_way] run by default; the others get the label
# `other_ways` in OTHER_WAYS, which ./run test --all runs, and otherwise `matrix`.
# A usual way for only one kind of case is written api:<way> or cluster:<way>.
# With a sanitizer, cases tagged [heavy] get the label `matrix` too, and are not part of the sample.
function(peerq_test_suite folder)
  cmake_path(GET folder FILENAME name)
  cmake_parse_arguments(arg "" "TIMEOUT;THREADS;PROGRAM" "WAYS;USUAL_WAYS;OTHER_WAYS;LIBRARIES" ${ARGN})
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS "${PROJECT_SOURCE_DIR}/tests/${folder}/*.cpp")
  if(PEERQ_SANITIZE MATCHES "thread" AND arg_THREADS)
    peerq_only_with_threads(sources "/tests/${folder}/(${arg_THREADS})")
  endif()
  peerq_only_sample(sources)
  if(NOT sources)
    return()
  endif()
  if(NOT arg_TIMEOUT)
    set(arg_TIMEOUT 120)
  endif()
  if(PEERQ_SANITIZE)
    math(EXPR arg_TIMEOUT "4 * ${arg_TIMEOUT}")
  endif()
  set(suite_program peerq_${name}) # peerq_discover reads it too
  if(arg_PROGRAM)
    set(suite_program ${arg_PROGRAM})
  endif()
  peerq_suite_programs(${name} "${sources}" "${arg_LIBRARIES}")
  # The same random logs each time: a run of the tests fails for what was changed
  # (docs/contributing/testing.md). The sanitizers look at others than the release.
  set(seeds_args)
  set(seeds_environment)
  if(name STREQUAL "model")
    set(seed 20261123)
    if(PEERQ_SANITIZE)
      set(seed 20261124)
    endif()
    set(seeds_args EXTRA_ARGS --rng-seed ${seed})
    set(seeds_environment ENVIRONMENT RC_PARAMS=seed=${seed})
  endif()
  set(others)
  if(arg_WAYS)
    set(others "~[ways]~[cluster]~[loop_device]")
    if(PEERQ_SANITIZE)
      # The undefined behaviour sanitizer opens a pipe to check a virtual call, and reports an invalid object
      # when it cannot. Under the thread sanitizer, the case with time zones hangs.
      string(APPEND others "~[no_descriptors]")
    endif()
    # The tag [.long] hides a case from the other selections.
    peerq_discover(${name} "" "[long]"
      PROPERTIES LABELS matrix TIMEOUT 1800 PROCESSORS ${peerq_test_quarters})
    # Containers seldom have loop devices, so only ./run test --all runs these.
    peerq_discover(${name} "" "[loop_device]"
      PROPERTIES LABELS loop_device TIMEOUT ${arg_TIMEOUT} PROCESSORS ${peerq_test_quarters})
  endif()
  if(PEERQ_SANITIZE)
    if(NOT PEERQ_TEST_SAMPLE)
      peerq_discover(${name} "" "${others}[heavy]"
        PROPERTIES LABELS matrix TIMEOUT ${arg_TIMEOUT} PROCESSORS ${peerq_test_quarters})
    endif()
    string(APPEND others "~[heavy]")
  endif()
  peerq_discover(${name} "" "${others}" ${seeds_args}
    PROPERTIES LABELS ${name} TIMEOUT ${arg_TIMEOUT} PROCESSORS ${peerq_test_quarters} ${seeds_environment})
  foreach(way IN LISTS arg_WAYS)
    peerq_discover_way(${name} ${way} ${arg_TIMEOUT} "${arg_USUAL_WAYS}" "${arg_OTHER_WAYS}")
  endforeach()
endfunction()

# peerq_discover(<suite> <prefix> <Catch2 test spec> <arguments of catch_discover_tests>...): the
# arguments end with the tests' properties.
function(peerq_discover name prefix spec)
  # The inner quotes keep the trailing space, which CMake would strip.
  set(arguments TEST_PREFIX "'${PEERQ_TEST_PREFIX}${name}: ${prefix}'"
    WORKING_DIRECTORY "${PROJECT_BINARY_DIR}" SKIP_IS_FAILURE ${ARGN})
  if(NOT not_quick_files OR ARGN MATCHES ";LABELS;(matrix|other_ways|loop_device)(;|$)")
    catch_discover_tests(${suite_program} TEST_SPEC "${spec}" ${arguments})
    return()
  endif()
  catch_discover_tests(${suite_program} TEST_SPEC "${spec}${not_quick_files}" ${arguments})
  catch_discover_tests(peerq_quick_${name} TEST_SPEC "${spec}[not_quick]" ${arguments})
  catch_discover_tests(peerq_quick_${name} TEST_SPEC "${spec}~[not_quick]" ${arguments} LABELS quick)
endfunction()

# Registers the API and cluster test cases of a suite for one way.
function(peerq_discover_way name way timeout usual_ways other_ways)
  set(label matrix)
  if(way IN_LIST other_ways)
    set(label other_ways)
  endif()
  set(kinds api cluster)
  set(tags ways cluster)
  foreach(kind tag IN ZIP_LISTS kinds tags)
    if(kind STREQUAL "cluster" AND way MATCHES "^(node|host|spread)$")
      continue()
    endif()
    # API tests mostly wait: for leases, timers and the disk.
    set(quarters ${peerq_test_quarters})
    if(kind STREQUAL "api" AND NOT PEERQ_SANITIZE)
      set(quarters 1)
    endif()
    set(spec "[${tag}]~[not_${way}]")
    if(PEERQ_TEST_SAMPLE)
      string(APPEND spec "~[heavy]")
    endif()
    set(properties PROPERTIES TIMEOUT ${timeout} PROCESSORS ${quarters} ENVIRONMENT "PEERQ_TEST_WAY=${way}")
    if(NOT way IN_LIST usual_ways AND NOT "${kind}:${way}" IN_LIST usual_ways)
      peerq_discover(${name} "${kind} ${way}: " "${spec}~[every_way]" ${properties} LABELS ${label})
      string(APPEND spec "[every_way]")
    endif()
    peerq_discover(${name} "${kind} ${way}: " "${spec}" ${properties} LABELS ${name})
  endforeach()
endfunction()

# peerq_programs(<prefix> [RECURSE] LINK <targets> [WITHOUT <names>]): one executable <prefix><name> per
# <name>.cpp or folder <name>/ with sources in the calling folder, except those names. RECURSE adds the
# sources in a program's sub-folders. Extra arguments for one program: a file <name>/program.cmake or
# <name>.cmake, included after its target exists, as ${program}.
function(peerq_programs prefix)
  cmake_parse_arguments(arg "EXCLUDE_FROM_ALL;RECURSE" "" "LINK;WITHOUT" ${ARGN})
  set(exclude "")
  if(arg_EXCLUDE_FROM_ALL)
    set(exclude EXCLUDE_FROM_ALL)
  endif()
  set(glob GLOB)
  if(arg_RECURSE)
    set(glob GLOB_RECURSE)
  endif()
  file(GLOB entries CONFIGURE_DEPENDS "${CMAKE_CURRENT_SOURCE_DIR}/*")
  foreach(entry IN LISTS entries)
    cmake_path(GET entry STEM name)
    if(name IN_LIST arg_WITHOUT)
      continue()
    endif()
    if(IS_DIRECTORY "${entry}")
      file(${glob} sources CONFIGURE_DEPENDS "${entry}/*.cpp")
      set(extra "${entry}/program.cmake")
    elseif(entry MATCHES "\\.cpp$")
      set(sources "${entry}")
      set(extra "${CMAKE_CURRENT_SOURCE_DIR}/${name}.cmake")
    else()
      continue()
    endif()
    if(sources)
      set(program "${prefix}${name}")
      add_executable(${program} ${exclude})
      peerq_add_program_units(${program} sources)
      peerq_target(${program})
      target_link_libraries(${program} PRIVATE ${arg_LINK})
      include("${extra}" OPTIONAL)
    endif()
  endforeach()
endfunction()
