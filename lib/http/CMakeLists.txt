# peerq::http is a library of its own, and no part of peerq::peerq.

peerq_library(peerq_http peerq_http)
add_library(peerq::http ALIAS peerq_http)
set_target_properties(peerq_http PROPERTIES EXPORT_NAME http)
peerq_folder(peerq_http)
peerq_private_boost(peerq_http)
target_link_libraries(peerq_http PUBLIC peerq_core
  PRIVATE fmt::fmt OpenSSL::SSL PrometheusCore::PrometheusCore
    $<BUILD_INTERFACE:nlohmann_json::nlohmann_json>)
peerq_build_on_demand(peerq_http)

include("${CMAKE_CURRENT_SOURCE_DIR}/dashboard/assets.cmake")
