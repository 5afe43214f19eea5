# The interfaces as a whole: the compiler's messages, the tool's output, and the operations of each language.

set(here "${CMAKE_CURRENT_SOURCE_DIR}")

# The compiler as a program that uses peerq and Boost calls it.
set(boost "$<TARGET_PROPERTY:Boost::headers,INTERFACE_INCLUDE_DIRECTORIES>")
set(compiler "${CMAKE_CXX_COMPILER}" "-I${PROJECT_SOURCE_DIR}/include"
  "$<$<BOOL:${boost}>:-idirafter$<JOIN:${boost},$<SEMICOLON>-idirafter>>")

add_test(NAME "interface: Boost.PFR and Boost.JSON treat a result as a plain struct"
  COMMAND sh -c [["$@" -o plain_structs && ./plain_structs]] sh
    ${compiler} -std=c++20 -xc++ "${here}/plain_structs.inc"
  COMMAND_EXPAND_LISTS)

add_test(NAME "interface: the compiler's error for a mistake is short and says what to write"
  COMMAND python3 -B "${here}/compiler_errors.py" ${compiler}
  COMMAND_EXPAND_LISTS)

add_test(NAME "interface: the guide's Asio program compiles with a precompiled header and -Werror"
  COMMAND python3 -B "${here}/precompiled_header.py" ${compiler}
  COMMAND_EXPAND_LISTS)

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
