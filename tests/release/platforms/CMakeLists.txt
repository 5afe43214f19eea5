# Builds for other toolchains and systems. Each compiles the library again, so they have the label matrix.
# Their trees stay in platforms/ of this one.

function(peerq_platform_test script name)
  add_test(NAME "platforms: ${name}" COMMAND "${CMAKE_CURRENT_SOURCE_DIR}/${script}.sh"
    "${PROJECT_SOURCE_DIR}" "${PROJECT_BINARY_DIR}/platforms/${script}")
  set_tests_properties("platforms: ${name}" PROPERTIES LABELS "matrix;platforms" TIMEOUT 7200 RUN_SERIAL TRUE)
endfunction()

peerq_platform_test(without_libraries "a project takes peerq by a git URL, without LMDB and libraft")
peerq_platform_test(other_boost "an application with another Boost and its own LMDB serves")
peerq_platform_test(conda "the tests pass in the environment of environment.yml")
peerq_platform_test(conan "Conan makes a package that runs the README's first program")
peerq_platform_test(image "the container image serves from an empty root")
