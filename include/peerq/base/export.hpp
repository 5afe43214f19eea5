#pragma once
// What the library shows to the linker. Everything else is hidden: a shared peerq shows only what carries
// PEERQ_API, a static one shows nothing of itself to the users of a library that it is linked into.

#ifdef PEERQ_SHARED
#define PEERQ_API __attribute__((visibility("default")))
#else
#define PEERQ_API
#endif

#ifdef PEERQ_WITHOUT_TESTKIT
#error "This target links peerq::testkit, which was left out: build peerq with -DPEERQ_WITH_TESTKIT=ON."
#endif
