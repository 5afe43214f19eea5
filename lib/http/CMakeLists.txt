# peerq::http is a library of its own, and no part of peerq::peerq.

peerq_library(peerq_http peerq_http)
add_library(peerq::http ALIAS peerq_http)
set_target_properties(peerq_http PROPERTIES EXPORT_NAME http)
file(GLOB_RECURSE http CONFIGURE_DEPENDS RELATIVE "${CMAKE_CURRENT_SOURCE_DIR}" *.cpp)
peerq_take_sources(cold http
  "sqs/actions/(move_tasks|policies|queue_attributes|queue_settings|queues)" "dashboard/" "monitoring/")
peerq_add_units(peerq_http http)
peerq_add_units(peerq_http cold ${PEERQ_COLD_OPTIONS})
peerq_private_boost(peerq_http)
target_link_libraries(peerq_http PUBLIC peerq_core
  PRIVATE fmt::fmt OpenSSL::SSL PrometheusCore::PrometheusCore
    $<BUILD_INTERFACE:nlohmann_json::nlohmann_json>)
peerq_build_on_demand(peerq_http)

include("${CMAKE_CURRENT_SOURCE_DIR}/dashboard/assets.cmake")
