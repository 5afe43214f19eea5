# The large translation units of the libraries. Two things make them quick to compile:
# - A unit joins many sources. Each unit of the node would spend a long time on the same headers.
# - Cold code, which no message passes through, is hardly optimized. It is about half of the core library.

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
if(PEERQ_TEST_SAMPLE)
  set(PEERQ_COLD_OPTIONS -O0)
endif()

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
  set(units ${${list}})
  if(PEERQ_UNITY MATCHES "^(all|joined)$")
    list(LENGTH ${list} count)
    math(EXPR groups "(${count} + ${PEERQ_UNITY_SIZE} - 1) / ${PEERQ_UNITY_SIZE}")
    set(index 0)
    foreach(source IN LISTS ${list})
      math(EXPR group "1 + ${index} * ${groups} / ${count}")
      math(EXPR index "${index} + 1")
      string(APPEND includes_${group} "#include \"${CMAKE_CURRENT_SOURCE_DIR}/${source}\"\n")
    endforeach()
    set(units)
    foreach(group RANGE 1 ${groups})
      set(unit "${CMAKE_CURRENT_BINARY_DIR}/Unity/${list}_${group}.cxx")
      file(CONFIGURE OUTPUT "${unit}" CONTENT "@includes_${group}@" @ONLY)
      list(APPEND units "${unit}")
    endforeach()
  endif()
  target_sources(${target} PRIVATE ${units})
  set_property(SOURCE ${units} PROPERTY COMPILE_OPTIONS ${ARGN})
endfunction()
