# The interfaces as a whole: the compiler's messages, the tool's output, and the operations of each language.

set(here "${CMAKE_CURRENT_SOURCE_DIR}")

# The headers of peerq and of the libraries that a program may use with it.
set(includes "-I${PROJECT_SOURCE_DIR}/include" "-I${PEERQ_GENERATED_INCLUDE_DIR}")
find_package(nlohmann_json 3 QUIET CONFIG)
foreach(library Boost::headers fmt::fmt Catch2::Catch2 nlohmann_json::nlohmann_json)
  set(folders "$<TARGET_PROPERTY:${library},INTERFACE_INCLUDE_DIRECTORIES>")
  if(TARGET ${library})
    list(APPEND includes "$<$<BOOL:${folders}>:-idirafter$<JOIN:${folders},$<SEMICOLON>-idirafter>>")
  endif()
endforeach()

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
  set(name "interface: the tool has the JSON keys of the last release")
  add_test(NAME "${name}" COMMAND python3 -B "${here}/json_pins.py" $<TARGET_FILE:peerq_peerq>
    "${here}/json_keys.txt")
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
