target_sources(peerq_core PRIVATE utf8.cpp)
target_link_libraries(peerq_core PRIVATE $<BUILD_INTERFACE:UtfCpp::headers>)
