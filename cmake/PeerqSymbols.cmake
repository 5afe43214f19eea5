# Keeps the symbols of peerq's dependencies apart from those of the application.
# tests/project/house/symbols.sh checks the result.

# peerq_private_boost(<target>): compiles Boost's header-only libraries into the target under other names. The
# linker keeps one copy of each inline function, so two versions or configurations of Asio with the same names
# would call each other's code. A compiled Boost library cannot be linked with these names.
function(peerq_private_boost target)
  set(names boost)
  # Asio's names in the global scope. From Boost 1.91 on, they are those of the standalone Asio.
  foreach(name detail_posix_thread_function signal_handler prefer_fn query_fn require_fn require_concept_fn)
    list(APPEND names boost_asio_${name} asio_${name})
  endforeach()
  foreach(name bulk_execute connect execute schedule set_done set_error set_value start submit) # Boost 1.83
    list(APPEND names boost_asio_execution_${name}_fn)
  endforeach()
  foreach(name IN LISTS names)
    target_compile_definitions(${target} PRIVATE ${name}=peerq_${name})
  endforeach()
  # The preprocessor would also replace `boost` in a path that a macro computes. These avoid such paths.
  target_compile_definitions(${target} PRIVATE
    BOOST_USER_CONFIG="boost/config/user.hpp" BOOST_ASIO_DISABLE_BOOST_DATE_TIME)
  target_link_libraries(${target} PRIVATE $<BUILD_INTERFACE:Boost::headers>)
endfunction()

# peerq_private_fmt(<target>): the same for fmt, so that the application can link any version of it. Its
# compiled part is in the core library. A shared core hides it, so its users then get their own.
function(peerq_private_fmt target)
  target_compile_definitions(${target} PRIVATE fmt=peerq_fmt)
  target_include_directories(${target} SYSTEM PRIVATE
    $<TARGET_PROPERTY:fmt::fmt,INTERFACE_INCLUDE_DIRECTORIES>)
  if(target STREQUAL "peerq_core" OR BUILD_SHARED_LIBS)
    target_sources(${target} PRIVATE $<TARGET_OBJECTS:peerq_bundled_fmt>)
  endif()
endfunction()

# peerq_limit_exports(<target>): a shared library exports only names of peerq. Hidden visibility is not
# enough, because the headers of several dependencies override it. The target's property PEERQ_EXPORTS may
# name a version script of its own. The link fails if the library needs a name that no other exports.
function(peerq_limit_exports target)
  get_target_property(type ${target} TYPE)
  if(type STREQUAL "SHARED_LIBRARY")
    get_target_property(script ${target} PEERQ_EXPORTS)
    if(NOT script)
      set(script "${CMAKE_CURRENT_FUNCTION_LIST_DIR}/exports.map")
    endif()
    target_link_options(${target} PRIVATE "LINKER:--version-script=${script}")
    if(NOT PEERQ_SANITIZE) # a sanitizer's functions are in the program
      target_link_options(${target} PRIVATE LINKER:--no-undefined)
    endif()
    set_property(TARGET ${target} APPEND PROPERTY LINK_DEPENDS "${script}")
  endif()
endfunction()
