# The demo parses its arguments with CLI11 and hashes files with libsodium.
find_package(CLI11 REQUIRED CONFIG)
target_link_libraries(${program} PRIVATE CLI11::CLI11 Sodium::Sodium)
