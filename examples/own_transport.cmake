# For the transport conformance suite.
target_link_libraries(${program} PRIVATE peerq::testkit)
