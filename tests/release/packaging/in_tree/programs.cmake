# What a user's project that contains peerq checks and builds.

# Nothing of peerq's developers may reach a user: no tests, no flags.
if(TARGET peerq_test_support OR TARGET peerq_bench)
  message(FATAL_ERROR "peerq brought its tests or benchmarks along")
endif()
get_directory_property(options COMPILE_OPTIONS)
if(options)
  message(FATAL_ERROR "peerq set compile options: ${options}")
endif()

foreach(program core_program=core asio_program=peerq testkit_program=testkit tcp_program=tcp)
  string(REPLACE "=" ";" program "${program}")
  list(GET program 0 name)
  list(GET program 1 target)
  add_executable(${name} EXCLUDE_FROM_ALL ../installed/${name}.cpp)
  target_link_libraries(${name} PRIVATE peerq::${target})
endforeach()
