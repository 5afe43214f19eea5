# peerq::http is a library of its own, and no part of peerq::peerq.

peerq_library(peerq_http peerq_http)
add_library(peerq::http ALIAS peerq_http)
set_target_properties(peerq_http PROPERTIES EXPORT_NAME http)
file(GLOB_RECURSE sources CONFIGURE_DEPENDS *.cpp)
file(GLOB json CONFIGURE_DEPENDS sqs/protocol/json_input.cpp sqs/protocol/responses.cpp)
list(REMOVE_ITEM sources ${json})
peerq_add_units(peerq_http sources)
# Every message body passes through the loops of Boost.JSON. They get an inlining budget of their own.
# g++ 16 guesses a wrong type for a shared pointer in nlohmann/json, and warns about the unreachable branch.
peerq_add_units(peerq_http json $<$<NOT:$<CONFIG:Debug,MinSizeRel>>:-O2>
  $<$<CXX_COMPILER_ID:GNU>:-Wno-array-bounds>)
peerq_private_boost(peerq_http)
target_link_libraries(peerq_http PUBLIC peerq_core
  PRIVATE OpenSSL::SSL PrometheusCore::PrometheusCore $<BUILD_INTERFACE:nlohmann_json::nlohmann_json>)
peerq_build_on_demand(peerq_http)

include("${CMAKE_CURRENT_SOURCE_DIR}/dashboard/assets.cmake")
