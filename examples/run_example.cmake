# Runs an example, which must exit with 0 (or STATUS) and print the line EXPECT. By default it runs twice in
# one directory, to check that it copes with the data of an earlier run.
# Usage: cmake -DPROGRAM=... -DDIRECTORY=... -DEXPECT=... [-DSTATUS=...] [-DARGUMENTS=...] [-DRUNS=...]
#   [-DMIN_WARNINGS=... -DMAX_WARNINGS=...] -P run_example.cmake
# The last two bound the number of warnings and errors that peerq logs in a run.
if(NOT DEFINED STATUS)
  set(STATUS 0)
endif()
if(NOT DEFINED RUNS)
  set(RUNS 2)
endif()
separate_arguments(ARGUMENTS)
file(REMOVE_RECURSE "${DIRECTORY}")
file(MAKE_DIRECTORY "${DIRECTORY}")
foreach(run RANGE 1 ${RUNS})
  execute_process(COMMAND "${PROGRAM}" ${ARGUMENTS} WORKING_DIRECTORY "${DIRECTORY}"
    RESULT_VARIABLE status OUTPUT_VARIABLE output ERROR_VARIABLE output)
  message("${output}")
  if(NOT status EQUAL STATUS)
    message(FATAL_ERROR "run ${run}: exit status ${status}, not ${STATUS}")
  endif()
  if(NOT "\n${output}" MATCHES "\n${EXPECT}\n")
    message(FATAL_ERROR "run ${run}: no line \"${EXPECT}\"")
  endif()
  string(REGEX MATCHALL "peerq: (warning|error): " warnings "${output}")
  list(LENGTH warnings count)
  if(DEFINED MAX_WARNINGS AND (count LESS MIN_WARNINGS OR count GREATER MAX_WARNINGS))
    message(FATAL_ERROR "run ${run}: ${count} warnings, not ${MIN_WARNINGS} to ${MAX_WARNINGS}")
  endif()
endforeach()
file(REMOVE_RECURSE "${DIRECTORY}")
