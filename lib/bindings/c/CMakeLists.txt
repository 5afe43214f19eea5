# libpeerq_c: the C interface. It is always shared, and has its own copy of the core and the transports, which
# is linked from the objects of their libraries. Its ABI therefore does not follow that of the C++ libraries.
add_library(peerq_c SHARED)
add_library(peerq::c ALIAS peerq_c)
set_target_properties(peerq_c PROPERTIES EXPORT_NAME c SOVERSION 1 VERSION 1.0.0
  PEERQ_EXPORTS "${CMAKE_CURRENT_SOURCE_DIR}/exports.map")
peerq_target(peerq_c)
peerq_monotonic_waits(peerq_c)
set_property(TARGET peerq_c PROPERTY INTERFACE_COMPILE_FEATURES "") # its users need no C++ compiler
peerq_folder(peerq_c)
target_include_directories(peerq_c
  PUBLIC $<BUILD_INTERFACE:${PROJECT_SOURCE_DIR}/include>
  PRIVATE "${PEERQ_PRIVATE_ROOT}")
peerq_private_fmt(peerq_c)

if(BUILD_SHARED_LIBS) # the shared core hides the parts that this library uses
  foreach(library peerq_core ${PEERQ_TRANSPORTS})
    target_sources(peerq_c PRIVATE $<TARGET_OBJECTS:${library}>)
  endforeach()
  peerq_use_zones(peerq_c)
  peerq_use_library(peerq_c LMDB)
  if(PEERQ_WITH_CLUSTER)
    peerq_use_library(peerq_c Raft)
  endif()
  target_link_libraries(peerq_c PRIVATE CapnProto::capnp Sodium::Sodium Threads::Threads
    $<$<BOOL:${PEERQ_WITH_TCP}>:OpenSSL::SSL> ${CMAKE_DL_LIBS})
else()
  target_link_libraries(peerq_c PRIVATE ${PEERQ_TRANSPORTS} peerq_core)
endif()

# The library's threads and its handlers for exit and fork must survive dlclose.
target_link_options(peerq_c PRIVATE LINKER:-z,nodelete)

# For `pip install`. A wheel holds no links, so the file itself has the name that is loaded.
if(SKBUILD AND PROJECT_IS_TOP_LEVEL)
  set_target_properties(peerq_c PROPERTIES VERSION 1 INSTALL_RPATH_USE_LINK_PATH ON)
  install(TARGETS peerq_c LIBRARY DESTINATION peerq/libraries NAMELINK_SKIP)
  install(DIRECTORY "${PEERQ_BUNDLED_LICENSES}/" DESTINATION "${SKBUILD_METADATA_DIR}/licenses" OPTIONAL)
endif()
