# zones.cpp is compiled by itself, because private_zones.sh renames symbols in its object.
find_file(PEERQ_STATIC_LIBSTDCXX libstdc++.a PATHS ${CMAKE_CXX_IMPLICIT_LINK_DIRECTORIES}
  NO_DEFAULT_PATH NO_CMAKE_FIND_ROOT_PATH)
if(NOT PEERQ_STATIC_LIBSTDCXX)
  message(FATAL_ERROR "peerq needs libstdc++.a for its time zones. On Fedora, install libstdc++-static.")
endif()

add_library(peerq_zones_object OBJECT EXCLUDE_FROM_ALL zones.cpp)
peerq_target(peerq_zones_object)
target_include_directories(peerq_zones_object PRIVATE "${PROJECT_SOURCE_DIR}/include" "${PEERQ_PRIVATE_ROOT}")
target_compile_options(peerq_zones_object PRIVATE -fno-lto)

set(objects "${CMAKE_CURRENT_BINARY_DIR}/zones.o" "${CMAKE_CURRENT_BINARY_DIR}/tzdb.o")
set(inputs "${PEERQ_STATIC_LIBSTDCXX}" $<TARGET_OBJECTS:peerq_zones_object>)
add_custom_command(OUTPUT ${objects} DEPENDS private_zones.sh peerq_zones_object ${inputs} VERBATIM
  COMMAND sh "${CMAKE_CURRENT_SOURCE_DIR}/private_zones.sh" "${CMAKE_AR}" "${CMAKE_NM}" "${CMAKE_OBJCOPY}"
    ${inputs})
add_custom_target(peerq_zones DEPENDS ${objects})
set_target_properties(peerq_zones PROPERTIES PEERQ_OBJECTS "${objects}")

# peerq_use_zones(<target>): adds both objects, which are not among the TARGET_OBJECTS of peerq_core.
function(peerq_use_zones target)
  get_target_property(objects peerq_zones PEERQ_OBJECTS)
  target_sources(${target} PRIVATE ${objects})
  add_dependencies(${target} peerq_zones)
endfunction()
peerq_use_zones(peerq_core)
