/* Makes LMDB and libraft look like other versions.
 *
 * PEERQ_FAKE_LMDB=1.0.0  what mdb_version reports.
 * PEERQ_FAKE_RAFT=1      RAFT_START copies the snapshot's configuration, as libraft's development branch
 * does. */

#define _GNU_SOURCE
#include <dlfcn.h>
#include <raft.h>
#include <stdio.h>
#include <stdlib.h>

#pragma GCC visibility push(default)

char* mdb_version(int* major, int* minor, int* patch) {
  char* const fake = getenv("PEERQ_FAKE_LMDB");
  if (fake != NULL && sscanf(fake, "%d.%d.%d", major, minor, patch) == 3) return fake;
  char* (*real)(int*, int*, int*) = NULL;
  *(void**)&real = dlsym(RTLD_NEXT, "mdb_version");
  return real(major, minor, patch);
}

int raft_step(struct raft* raft, struct raft_event* event, struct raft_update* update) {
  int (*real)(struct raft*, struct raft_event*, struct raft_update*) = NULL;
  *(void**)&real = dlsym(RTLD_NEXT, "raft_step");
  if (getenv("PEERQ_FAKE_RAFT") == NULL || event->type != RAFT_START || event->start.metadata == NULL)
    return real(raft, event, update);
  const struct raft_configuration* const given = &event->start.metadata->configuration;
  struct raft_snapshot_metadata metadata = *event->start.metadata;
  raft_configuration_init(&metadata.configuration);
  for (unsigned i = 0; i < given->n; ++i) {
    const struct raft_server* const server = &given->servers[i];
    if (raft_configuration_add(&metadata.configuration, server->id, server->address, server->role) != 0)
      abort();
  }
  struct raft_event copy = *event;
  copy.start.metadata = &metadata;
  return real(raft, &copy, update);
}

#pragma GCC visibility pop
