# The programs of the last release's manual and its examples run against this build. Each runs under the
# script that ran it in that release, which is frozen with it. See docs/contributing/testing.md.
# The tests have the label `frozen`, and only the target `frozen_programs` builds what they need.

set(here "${CMAKE_CURRENT_SOURCE_DIR}")
set(frozen "${CMAKE_CURRENT_BINARY_DIR}/sources") # the paths below it are those of that release
set(extracted "${CMAKE_CURRENT_BINARY_DIR}/readme") # test_readme.py looks there
set(programs "${CMAKE_CURRENT_BINARY_DIR}/tests/project/docs/programs") # as check_docs.py expects
set(inputs "${here}/sources.tar.gz" "${here}/corrections.patch")
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${inputs})
file(REMOVE_RECURSE "${frozen}")
file(MAKE_DIRECTORY "${extracted}" "${programs}")
execute_process(COMMAND "${here}/sources.sh" unpack "${frozen}" COMMAND_ERROR_IS_FATAL ANY)

# The C++ programs, but for the guide's short examples, are one executable with a link for each.
add_executable(released_programs EXCLUDE_FROM_ALL joined.cpp)
set(sources "")
foreach(name hello worker order words instance billing_test consumer)
  list(APPEND sources "${name}=${extracted}/${name}.cpp")
  file(CREATE_LINK "${programs}/released_programs" "${programs}/${name}" SYMBOLIC)
endforeach()
file(CREATE_LINK "${programs}/released_programs" "${extracted}/consumer" SYMBOLIC)

find_package(CURL QUIET)
find_package(PNG QUIET)
find_package(PkgConfig QUIET)
if(PkgConfig_FOUND)
  pkg_check_modules(LIBUV QUIET IMPORTED_TARGET libuv)
endif()
if(PEERQ_BUILD_MQTT_EXAMPLE)
  pkg_check_modules(MOSQUITTO REQUIRED IMPORTED_TARGET libmosquitto>=2)
endif()
set(examples "")
file(GLOB files "${frozen}/examples/*.cpp" "${frozen}/examples/*/*.cpp")
foreach(file IN LISTS files)
  file(RELATIVE_PATH name "${frozen}/examples" "${file}")
  string(REGEX MATCH "^[a-z_]+" name "${name}")
  if((name STREQUAL "email" AND NOT CURL_FOUND) OR (name STREQUAL "media" AND NOT PNG_FOUND)
      OR (name STREQUAL "libuv" AND NOT LIBUV_FOUND)
      OR (name STREQUAL "mqtt" AND NOT PEERQ_BUILD_MQTT_EXAMPLE))
    continue()
  endif()
  list(APPEND examples ${name})
  list(APPEND sources "example_${name}=${file}")
  file(CREATE_LINK "${programs}/released_programs" "${programs}/example_${name}" SYMBOLIC)
  block() # the example's libraries and definitions, without its further tests
    set(program released_programs)
    set(PEERQ_BUILD_TESTS OFF)
    set(CMAKE_CURRENT_SOURCE_DIR "${frozen}/examples")
    include("${frozen}/examples/${name}.cmake" OPTIONAL)
    include("${frozen}/examples/${name}/program.cmake" OPTIONAL)
  endblock()
endforeach()

file(GLOB_RECURSE pages "${frozen}/*.md")
add_custom_command(OUTPUT joined.cpp "${extracted}/guide.cpp" "${extracted}/hello.c" "${extracted}/retry.c"
  COMMAND awk -v "directory=${extracted}" -f "${frozen}/tests/release/packaging/readme/extract.awk" ${pages}
  COMMAND python3 -B "${frozen}/tests/project/docs/guide.py" "${extracted}"
  COMMAND python3 -B "${here}/join.py" ${sources} > joined.cpp
  DEPENDS ${inputs} "${here}/join.py" VERBATIM)
add_custom_target(released_sources DEPENDS joined.cpp)

add_executable(released_guide EXCLUDE_FROM_ALL "${extracted}/guide.cpp")
add_executable(released_hello_c EXCLUDE_FROM_ALL "${extracted}/hello.c")
add_executable(released_retry_c EXCLUDE_FROM_ALL "${extracted}/retry.c")
target_link_libraries(released_programs
  PRIVATE peerq::http peerq::testkit peerq::peerq fmt::fmt Boost::headers)
target_link_libraries(released_guide PRIVATE peerq::peerq Boost::headers)
target_link_libraries(released_hello_c PRIVATE peerq::c)
target_link_libraries(released_retry_c PRIVATE peerq::c)
add_custom_target(frozen_programs)
add_dependencies(frozen_programs peerq_peerq peerq_c)
foreach(target released_programs released_guide released_hello_c released_retry_c)
  add_dependencies(${target} released_sources)
  add_dependencies(frozen_programs ${target})
  set_target_properties(${target} PROPERTIES
    RUNTIME_OUTPUT_DIRECTORY "${programs}" EXPORT_COMPILE_COMMANDS OFF)
endforeach()

function(peerq_released_test name)
  set(name "compatibility: last release: ${name}")
  add_test(NAME "${name}" COMMAND ${ARGN})
  set(environment "PEERQ_LIBRARY=$<TARGET_FILE:peerq_c>" "PEERQ_TEST_TOOL=$<TARGET_FILE:peerq_peerq>"
    "PEERQ_TEST_BUILD_DIR=${CMAKE_CURRENT_BINARY_DIR}")
  set_tests_properties("${name}" PROPERTIES LABELS frozen TIMEOUT 600 ENVIRONMENT "${environment}")
endfunction()

# The program must print the line. The other arguments are those of peerq_example_test in examples/.
function(peerq_released_run name program line)
  cmake_parse_arguments(arg "" "STATUS;RUNS;LABEL" "ARGUMENTS" ${ARGN})
  list(JOIN arg_ARGUMENTS " " arg_ARGUMENTS)
  string(MAKE_C_IDENTIFIER "${name}" folder) # the address of a socket there must be short, and without spaces
  set(settings "-DPROGRAM=${programs}/${program}" "-DEXPECT=${line}"
    "-DDIRECTORY=${PROJECT_BINARY_DIR}/frozen/${folder}")
  foreach(setting STATUS RUNS ARGUMENTS)
    if(DEFINED arg_${setting})
      list(APPEND settings "-D${setting}=${arg_${setting}}")
    endif()
  endforeach()
  peerq_released_test("${name}" "${CMAKE_COMMAND}" ${settings} -P "${frozen}/examples/run_example.cmake")
  if(DEFINED arg_LABEL)
    set_tests_properties("compatibility: last release: ${name}" PROPERTIES LABELS "frozen;${arg_LABEL}")
  endif()
endfunction()

file(READ "${frozen}/examples/CMakeLists.txt" text)
string(REGEX MATCHALL "peerq_example_test\\(\"[^)]*\\)" calls "${text}")
foreach(call IN LISTS calls)
  if(call MATCHES "\"([^\"]*)\" ([a-z_]+)(.*)" AND CMAKE_MATCH_2 IN_LIST examples)
    cmake_language(EVAL CODE
      "peerq_released_run(\"example ${CMAKE_MATCH_1}\" example_${CMAKE_MATCH_2}${CMAKE_MATCH_3}")
  endif()
endforeach()
peerq_released_run("the program of the README" hello "received: hello")
peerq_released_run("the C++ guide" released_guide "guide: every example ran")
peerq_released_test("the C programs" sh -c [[rm -rf jobs.peerq && "$0" | grep -x "received: hello" && "$1"]]
  $<TARGET_FILE:released_hello_c> $<TARGET_FILE:released_retry_c>)

# In the joined source, one program can use the headers that another includes.
list(TRANSFORM sources REPLACE "^[a-z_]+=" "")
set(folders "$<REMOVE_DUPLICATES:$<TARGET_PROPERTY:released_programs,INCLUDE_DIRECTORIES>>")
set(name "compatibility: last release: each C++ program compiles alone")
add_test(NAME "${name}" COMMAND "${CMAKE_CXX_COMPILER}" -std=c++20 -fsyntax-only ${sources}
  "-I$<JOIN:${folders},$<SEMICOLON>-I>"
  "-D$<JOIN:$<TARGET_PROPERTY:released_programs,COMPILE_DEFINITIONS>,$<SEMICOLON>-D>" COMMAND_EXPAND_LISTS)
set_tests_properties("${name}" PROPERTIES LABELS "frozen;matrix" TIMEOUT 1200)

set(tool $<TARGET_FILE:peerq_peerq>)
set(docs "${frozen}/tests/project/docs")
set(python "${frozen}/tests/interfaces/python")
peerq_released_test("example service"
  python3 -B "${docs}/service_example.py" ${tool} "${programs}/example_service")
peerq_released_test("the shell examples, and the C++ programs that they run"
  python3 -B "${docs}/check_docs.py" ${tool} "${CMAKE_CURRENT_BINARY_DIR}" run)
peerq_released_test("Python" python3 -B "${python}/test_manual.py")
peerq_released_test("Python's workers" python3 -B "${python}/test_worker_examples.py")
# These need Debian's packages, which only Debian's interpreter sees.
peerq_released_test("Celery" /usr/bin/python3 -B "${python}/test_celery.py" -k example_of_the_manual)
peerq_released_test("Celery from Redis" /usr/bin/python3 -B "${python}/test_celery_manual.py")
peerq_released_test("an SQS producer"
  /usr/bin/python3 -B "${frozen}/tests/interfaces/clients/test_readme.py" ${tool})
