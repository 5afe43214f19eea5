peerq_folder(peerq_core)
target_link_libraries(peerq_core PRIVATE CapnProto::capnp)

# Only this folder may include the generated code; the layer check enforces that.
file(GLOB schemas CONFIGURE_DEPENDS "${CMAKE_CURRENT_SOURCE_DIR}/*.capnp")
set(CAPNPC_SRC_PREFIX "${CMAKE_CURRENT_SOURCE_DIR}")
set(CAPNPC_OUTPUT_DIR "${CMAKE_CURRENT_BINARY_DIR}/generated")
file(MAKE_DIRECTORY "${CAPNPC_OUTPUT_DIR}")
capnp_generate_cpp(generated_sources generated_headers ${schemas})
add_custom_target(peerq_wire_generated DEPENDS ${generated_sources} ${generated_headers})
add_dependencies(peerq_core peerq_wire_generated)
target_include_directories(peerq_core SYSTEM BEFORE PRIVATE ${PEERQ_CAPNP_COMPAT} "${CAPNPC_OUTPUT_DIR}")
target_sources(peerq_core PRIVATE ${generated_sources})
set_source_files_properties(${generated_sources} TARGET_DIRECTORY peerq_core
  PROPERTIES GENERATED ON COMPILE_OPTIONS "-w")
