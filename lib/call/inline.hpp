#pragma once

/// Forces a function to be inlined. Use it on the definition of a function that every request passes through,
/// if the function is tiny or has only one frequent caller. At -O2, g++ does not inline such member
/// functions, and a shard's step would spend much of its time on calls. If the definition is in a source
/// file, the function must be private, and its header must not call it.
#define PEERQ_INLINE [[gnu::always_inline]] inline

// If a function that every request passes through calls only small functions, mark it `[[gnu::flatten]]`
// instead, which also inlines its calls into the standard library. The functions that it rarely calls must
// then be `[[gnu::noinline]]`, or they would be inlined too.
