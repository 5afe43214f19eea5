# The crash test behind ./run demo. It is built with the examples, and examples/CMakeLists.txt registers its
# tests. It parses its arguments with CLI11 and hashes files with libsodium.
find_package(CLI11 REQUIRED CONFIG)

file(GLOB sources CONFIGURE_DEPENDS "${CMAKE_CURRENT_SOURCE_DIR}/*.cpp")
add_executable(example_demo)
peerq_add_program_units(example_demo sources)
peerq_target(example_demo)
target_link_libraries(example_demo PRIVATE peerq::peerq fmt::fmt CLI11::CLI11 Sodium::Sodium)
