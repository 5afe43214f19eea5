#pragma once
// Symbol visibility. A shared peerq exports only what is marked PEERQ_API. A static peerq exports nothing
// from a shared library that it is linked into.
#include "peerq/base/header_begin.ipp"

#ifdef PEERQ_SHARED
#define PEERQ_API __attribute__((visibility("default")))
#else
#define PEERQ_API
#endif

#ifdef PEERQ_WITHOUT_TESTKIT
#error "This target links peerq::testkit, which was left out: build peerq with -DPEERQ_WITH_TESTKIT=ON."
#endif

#include "peerq/base/header_end.ipp"
