#pragma once
// The cases of the local suite that are in separate files.

namespace peerq::bench {

class Session;

void run_lifecycle_against_sqlite(Session& session);
void run_lifecycle_memory(Session& session);
void run_handoff_memory(Session& session);
void run_local_features(Session& session);

}  // namespace peerq::bench
