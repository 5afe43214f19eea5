# What a program written against a release can depend on: its C++ declarations, the tool's JSON keys and the
# Python signatures. The files in pins/ are generated once for each release (docs/contributing/testing.md).
#
# Where the forms of 0.1.0 and 0.2.0 cannot both work, that of 0.2.0 stands. These forms of 0.1.0 therefore do
# not compile:
# - A braced pair of character pointers as a body or other text, because it also compiled for two unrelated
#   strings. The refusal is an overload, so the address of these calls needs a lambda or a cast: `request`,
#   `send_request`, `request_async`, `send_request_async`, `done`, `pause_group`, `resume_group`, `park_group`
#   and `resume_parked_group` of `Queue`; `done`, `reply` and `reject` of `Delivery`; `done` and `send` of
#   `Transaction`; `QueueService::add_peer`, `done_with`, `TypedQueue::send` for strings, and the Asio forms
#   of these calls.
# - A structured binding of a result struct that has more fields in 0.2.0: `ClusterStatus`, `DamagedPlace`,
#   `DiskMetrics`, `GroupPage`, `ListPage`, `MessageSummary`, `Metrics`, `PeerStatus`, `QueueDescription`,
#   `QueueStatistics`, `Readiness` and `UserIdentity`. For the first release, that also applies to
#   `QueueInspection`, `RecoverySummary`, `RedriveStatus` and `UserDescription`.
# - A `constexpr` `port::ListenOptions` or `port::DialOptions`, which the first release allowed.

set(here "${CMAKE_CURRENT_SOURCE_DIR}")
set(releases a7d0634 2178c950 9579db96)

foreach(release IN LISTS releases)
  set(pins "${here}/pins/${release}")
  string(APPEND cpp_pins "#define pins pins_${release}\n#include \"${pins}.inc\"\n#undef pins\n")
  list(APPEND json_pins "${pins}_json.txt")
  if(PEERQ_WITH_C)
    set(name "interface: the Python package has the signatures of ${release}")
    add_test(NAME "${name}" COMMAND python3 -B "${here}/python_pins.py" "${pins}_python.txt")
    set(pickles "interface: the Python package loads the pickles of ${release}")
    add_test(NAME "${pickles}" COMMAND python3 -B "${here}/python_pickles.py" "${pins}_pickles.txt")
    set_tests_properties("${name}" "${pickles}" PROPERTIES LABELS python
      ENVIRONMENT "PYTHONPATH=${PROJECT_SOURCE_DIR}/lib/bindings/python;PEERQ_LIBRARY=$<TARGET_FILE:peerq_c>")
  endif()
endforeach()

# One unit has the pins of all releases, so that the headers are compiled once. The macro `pins` gives each
# release a namespace of its own.
set(all_pins "${CMAKE_CURRENT_BINARY_DIR}/all_pins.inc")
file(GENERATE OUTPUT "${all_pins}" CONTENT "${cpp_pins}")
add_test(NAME "interface: every C++ form of every release compiles"
  COMMAND "${CMAKE_CXX_COMPILER}" -std=c++20 -fsyntax-only -Werror=narrowing -Wno-invalid-offsetof
    "-I${PROJECT_SOURCE_DIR}/include" "-I${PEERQ_GENERATED_INCLUDE_DIR}"
    -include "${here}/forms.inc" -include "${all_pins}" -x c++ "${here}/restored_forms.inc")

# The headers of peerq and of the libraries that a program may use with it.
set(includes "-I${PROJECT_SOURCE_DIR}/include" "-I${PEERQ_GENERATED_INCLUDE_DIR}")
find_package(nlohmann_json 3 QUIET CONFIG)
foreach(library Boost::headers fmt::fmt Catch2::Catch2 nlohmann_json::nlohmann_json)
  set(folders "$<TARGET_PROPERTY:${library},INTERFACE_INCLUDE_DIRECTORIES>")
  if(TARGET ${library})
    list(APPEND includes "$<$<BOOL:${folders}>:-idirafter$<JOIN:${folders},$<SEMICOLON>-idirafter>>")
  endif()
endforeach()

add_test(NAME "interface: every header of the last release can be included by its path"
  COMMAND "${CMAKE_CXX_COMPILER}" -std=c++20 -E -o /dev/null ${includes}
    -x c++ "${here}/pins/9579db96_headers.inc"
  COMMAND_EXPAND_LISTS)

if(nlohmann_json_FOUND)
  add_test(NAME "interface: a result struct with new fields keeps its bindings and a program's conversions"
    COMMAND "${CMAKE_CXX_COMPILER}" -std=c++20 -fsyntax-only ${includes} -x c++ "${here}/grown_results.inc"
    COMMAND_EXPAND_LISTS)
endif()

add_test(NAME "interface: the error for a wrong handler is short and names the accepted forms"
  COMMAND python3 -B "${here}/wrong_handlers.py" "${CMAKE_CXX_COMPILER}" "${PROJECT_SOURCE_DIR}/include")

add_test(NAME "interface: a mistake that compiles gets a warning, which is never an error"
  COMMAND python3 -B "${here}/compiler_warnings.py" "${CMAKE_CXX_COMPILER}" "${PROJECT_SOURCE_DIR}/include"
    "$<TARGET_PROPERTY:Boost::headers,INTERFACE_INCLUDE_DIRECTORIES>"
  COMMAND_EXPAND_LISTS)

add_test(NAME "interface: errors print to a stream, unless the program has its own operator"
  COMMAND "${CMAKE_CXX_COMPILER}" -std=c++20 -fsyntax-only "-I${PROJECT_SOURCE_DIR}/include"
    -x c++ "${here}/printing.inc")

if(PEERQ_BUILD_TOOLS)
  set(name "interface: the tool has the JSON keys of every release")
  add_test(NAME "${name}" COMMAND python3 -B "${here}/json_pins.py" $<TARGET_FILE:peerq_peerq> ${json_pins})
  set_tests_properties("${name}" PROPERTIES LABELS tool TIMEOUT 300)

  find_package(CLI11 REQUIRED CONFIG)
  set(name "interface: the tool's JSON, export and help for queue options are unchanged")
  add_test(NAME "${name}" COMMAND python3 -B "${here}/queue_option_output.py" $<TARGET_FILE:peerq_peerq>
    "${here}/queue_option_output.txt" ${CLI11_VERSION})
  set_tests_properties("${name}" PROPERTIES LABELS tool TIMEOUT 300)
endif()

if(PEERQ_BUILD_TOOLS AND PEERQ_WITH_C)
  set(name "interface: C and Python have each C++ operation, or a reason for its absence")
  add_test(NAME "${name}"
    COMMAND python3 -B "${here}/operations.py" "${PROJECT_SOURCE_DIR}/include" $<TARGET_FILE:peerq_peerq>)
  set_tests_properties("${name}" PROPERTIES LABELS python TIMEOUT 300
    ENVIRONMENT "PYTHONPATH=${PROJECT_SOURCE_DIR}/lib/bindings/python;PEERQ_LIBRARY=$<TARGET_FILE:peerq_c>")
endif()
