#pragma once
// Writes and reads the golden directories. All functions work in the current directory and throw on failure.

namespace compatibility {

/// Each writes the content twice: once up to a checkpoint, and once into the log only, after which the
/// process exits without closing. In the cluster, the third peer gets the first half as a snapshot.
[[noreturn]] void write_node();
[[noreturn]] void write_cluster();

/// Each checks the files, opens them an hour after they were written, and prints their content and behaviour.
void read_node();
void read_cluster();

}  // namespace compatibility
