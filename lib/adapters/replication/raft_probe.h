#pragma once
/* Tells libraft 0.22.1 from its development branch. Used at run time and by cmake/FindRaft.cmake.
 *
 * The branch has the same version number and soname, but other rules for who frees the memory of events and
 * updates. The first of those changes made RAFT_START copy the snapshot's configuration, which 0.22.1 takes
 * over. That can be observed safely on a scratch engine. */

#include <raft.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

static inline bool raft_probe_start(struct raft* raft) {
  struct raft_snapshot_metadata metadata;
  memset(&metadata, 0, sizeof(metadata));
  metadata.index = metadata.term = metadata.configuration_index = 1;
  raft_configuration_init(&metadata.configuration);
  /* Only another server votes, so no election begins. */
  if (raft_configuration_add(&metadata.configuration, 2, "other", RAFT_VOTER) != 0) abort();
  struct raft_event event;
  memset(&event, 0, sizeof(event));
  event.type = RAFT_START;
  event.start.term = 1;
  event.start.metadata = &metadata;
  event.start.start_index = 2;
  const struct raft_server* const given = metadata.configuration.servers;
  struct raft_update update;
  const int status = raft_step(raft, &event, &update);
  const bool is_taken_over = raft->configuration.servers == given;
  if (!is_taken_over) raft_configuration_close(&metadata.configuration);
  return status == 0 && is_taken_over;
}

/* Whether the linked library has the ownership rules of 0.22.1. Aborts if it runs out of memory. */
static inline bool raft_probe_ownership(void) {
  struct raft raft;
  memset(&raft, 0, sizeof(raft));
  if (raft_init(&raft, NULL, NULL, 1, "") != 0) abort();
  raft.tracer = NULL;
  raft_seed(&raft, 1);
  const bool matches = raft_probe_start(&raft);
  raft_close(&raft, NULL);
  return matches;
}
