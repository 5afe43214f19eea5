# A program that loads a plugin with peerq inside, and unloads it right after `close`.

add_library(peerq_plugin MODULE plugin.cpp)
peerq_target(peerq_plugin)
target_link_libraries(peerq_plugin PRIVATE peerq::peerq)
# glibc never unloads a library that exports a unique symbol, as most C++ libraries do.
target_link_options(peerq_plugin PRIVATE "LINKER:--version-script=${CMAKE_CURRENT_SOURCE_DIR}/exports.map")

add_executable(peerq_plugin_loader loader.cpp)
peerq_target(peerq_plugin_loader)
target_include_directories(peerq_plugin_loader PRIVATE "${PROJECT_SOURCE_DIR}/tests")
target_link_libraries(peerq_plugin_loader PRIVATE Threads::Threads ${CMAKE_DL_LIBS})

function(peerq_plugin_test name scenario)
  add_test(NAME "plugin: ${name}" COMMAND peerq_plugin_loader $<TARGET_FILE:peerq_plugin> ${scenario})
  set_tests_properties("plugin: ${name}" PROPERTIES TIMEOUT 300)
endfunction()

peerq_plugin_test("it is unloaded after its node has closed (S93)" use_node)
peerq_plugin_test("it is unloaded after its shared directory has closed (S93)" use_shared_directory)
peerq_plugin_test("it is unloaded after its server and client have closed (S93)" use_server)
peerq_plugin_test("dlclose is safe while a name look-up hangs (S93)" use_hanging_name)
