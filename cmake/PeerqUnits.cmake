# The large translation units of the libraries. Two things make them quick to compile:
# - A unit joins many sources. Each unit of the node would spend a long time on the same headers.
# - Cold code, which sending, receiving and deleting hardly use, gets little optimization.

option(PEERQ_OPTIMIZE_ALL "Optimize administration and other cold code as much as the path of a message" OFF)

# peerq_lower_optimization(<variable> <option>): sets the variable to compiler options that apply this lower
# level to the optimized configurations.
function(peerq_lower_optimization variable option)
  set(options "")
  foreach(configuration RELEASE RELWITHDEBINFO)
    if(CMAKE_CXX_FLAGS_${configuration} MATCHES "-O[23]" AND NOT PEERQ_OPTIMIZE_ALL)
      list(APPEND options $<$<CONFIG:${configuration}>:${option}>)
    endif()
  endforeach()
  set(${variable} "${options}" PARENT_SCOPE)
endfunction()

peerq_lower_optimization(PEERQ_COLD_OPTIONS -Og)
if(PEERQ_TEST_SAMPLE) # the other code stays optimized, because the tests spend their time in it
  set(PEERQ_COLD_OPTIONS -O0)
endif()
# In the storage and the codecs, -O3 saves only about 2 % of a message's instructions, or less.
peerq_lower_optimization(PEERQ_ADAPTER_OPTIONS -O2)

# peerq_take_sources(<variable> <list> <regular expression>...): moves the sources whose paths begin with one
# of the expressions from the list to the variable, in the order of the expressions.
function(peerq_take_sources variable list)
  set(taken)
  set(rest ${${list}})
  foreach(expression IN LISTS ARGN)
    set(matches ${rest})
    list(FILTER matches INCLUDE REGEX "^${expression}")
    list(FILTER rest EXCLUDE REGEX "^${expression}")
    if(NOT matches)
      message(FATAL_ERROR "No source in ${CMAKE_CURRENT_SOURCE_DIR} matches ${expression}")
    endif()
    list(APPEND taken ${matches})
  endforeach()
  set(${variable} "${taken}" PARENT_SCOPE)
  set(${list} "${rest}" PARENT_SCOPE)
endfunction()

# peerq_add_units(<target> <list> <compiler option>...): adds the sources, whose paths are relative to the
# calling folder, as few units that are named after the list. CMake's own unity groups can have neither an
# order nor compiler options.
function(peerq_add_units target list)
  list(TRANSFORM ${list} PREPEND "${CMAKE_CURRENT_SOURCE_DIR}/" OUTPUT_VARIABLE units)
  if(NOT PEERQ_UNITY MATCHES "^(tests|none)$")
    peerq_group_numbers(numbers ${PEERQ_UNITY_SIZE} ${units})
    foreach(source number IN ZIP_LISTS units numbers)
      string(APPEND includes_${number} "#include \"${source}\"\n")
    endforeach()
    list(REMOVE_DUPLICATES numbers)
    set(units)
    foreach(number IN LISTS numbers)
      set(unit "${CMAKE_CURRENT_BINARY_DIR}/Unity/${list}_${number}.cxx")
      file(CONFIGURE OUTPUT "${unit}" CONTENT "@includes_${number}@" @ONLY)
      list(APPEND units "${unit}")
    endforeach()
  endif()
  target_sources(${target} PRIVATE ${units})
  set_property(SOURCE ${units} TARGET_DIRECTORY ${target} PROPERTY COMPILE_OPTIONS ${ARGN})
endfunction()

# peerq_folder(<target> <compiler option>...): adds the sources in and below the calling folder, except those
# in disabled/. They share no unit with another folder, which the macros of their dependencies must not reach.
function(peerq_folder target)
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS RELATIVE "${CMAKE_CURRENT_SOURCE_DIR}" *.cpp)
  list(FILTER sources EXCLUDE REGEX "^disabled/")
  peerq_add_units(${target} sources ${ARGN})
endfunction()
