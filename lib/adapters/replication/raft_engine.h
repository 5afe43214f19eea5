/* What peerq uses of libraft 0.22.1: raft_step() behind plain structs, since its header does not compile as
 * C++.
 *
 * No rules of ours here, only memory: what is passed in is looked at during the call, what comes out is valid
 * until the next call. Every precondition of the engine is the caller's to keep (RaftReplicator): the
 * packaged library is built without assertions. Numbers are libraft's own; `now` is milliseconds and never
 * goes back.
 *
 * Thread: one at a time for one engine. Functions that return int: 0 or libraft's error, after which only
 * raft_engine_close may be called, save for submit and transfer. */
#ifndef PEERQ_RAFT_ENGINE_H
#define PEERQ_RAFT_ENGINE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

typedef struct RaftEngine RaftEngine;

enum RaftEngineMessageType {
  raft_message_append = 1,
  raft_message_append_result = 2,
  raft_message_vote = 3,
  raft_message_vote_result = 4,
  raft_message_install = 5,
  raft_message_timeout_now = 6,
};

typedef struct {
  uint64_t term;
  int type;
  /* Read for configurations only. */
  const void* body;
  size_t body_size;
} RaftEngineEntry;

/* Which fields count follows from the type. */
typedef struct {
  int type;
  /* From whom, or to whom. */
  uint64_t peer;
  uint64_t term;
  /* append: the entry before the first; append_result: the last one that is stored; vote, timeout_now: the
   * last one in the log. */
  uint64_t index;
  uint64_t index_term;
  /* A received append only: the leader's commit index, and the entries. An outgoing append has only `peer`
   * and `index`. */
  uint64_t commit;
  const RaftEngineEntry* entries;
  size_t entry_count;
  /* An outgoing append_result: 0, or the `index` that did not match. */
  uint64_t rejected;
  bool granted;
  /* vote, vote_result: part of a pre-vote, which begins no term. */
  bool is_pre_vote;
  /* vote: vote even if a leader is known, as in a leadership transfer. */
  bool disrupts_leader;
  /* vote: answer as a voter, although this peer is a learner. */
  bool as_voter;
} RaftEngineMessage;

typedef struct {
  uint64_t index;
  uint64_t term;
  uint64_t configuration_index;
  const void* configuration;
  size_t configuration_size;
} RaftEngineSnapshot;

/* What a step asks for. */
typedef struct {
  /* Term or vote. */
  bool hard_changed;
  /* Entries from here on, among those that were passed in; or one that the engine made itself (a barrier). */
  uint64_t entries_index;
  size_t entry_count;
  bool own_entry;
  /* The state that `raft_engine_install` told of is to be taken over. */
  bool install;
  const RaftEngineMessage* messages;
  size_t message_count;
} RaftEngineUpdate;

enum RaftEngineState {
  raft_state_follower = 1,
  raft_state_candidate = 2,
  raft_state_leader = 3,
};

/* Whether the loaded libraft behaves like release 0.22.1. If not, no engine may be opened. */
bool raft_engine_is_supported(void);

/* Null without memory. */
RaftEngine* raft_engine_open(uint64_t id, unsigned seed, unsigned election_timeout_ms);
void raft_engine_close(RaftEngine* engine);

/* Consecutive entries of the log that are alike. */
typedef struct {
  RaftEngineEntry entry;
  size_t count;
} RaftEngineRun;

/* The first event. `snapshot` may be null. */
int raft_engine_start(RaftEngine* engine, uint64_t now, uint64_t term, uint64_t vote,
                      const RaftEngineSnapshot* snapshot, uint64_t first, const RaftEngineRun* runs,
                      size_t run_count, RaftEngineUpdate* update);
int raft_engine_receive(RaftEngine* engine, uint64_t now, const RaftEngineMessage* message,
                        RaftEngineUpdate* update);
int raft_engine_timeout(RaftEngine* engine, uint64_t now, RaftEngineUpdate* update);
int raft_engine_submit(RaftEngine* engine, uint64_t now, const RaftEngineEntry* entry,
                       RaftEngineUpdate* update);
int raft_engine_persisted(RaftEngine* engine, uint64_t now, uint64_t index, RaftEngineUpdate* update);
/* The configuration at `index` is committed. */
int raft_engine_configured(RaftEngine* engine, uint64_t now, uint64_t index, const void* configuration,
                           size_t configuration_size, RaftEngineUpdate* update);
/* The tables are durable up to `snapshot`, and the entries up to it leave the log. */
int raft_engine_snapshot(RaftEngine* engine, uint64_t now, const RaftEngineSnapshot* snapshot,
                         RaftEngineUpdate* update);
/* A state that `leader` sent in `term` is complete here, and is durable. */
int raft_engine_install(RaftEngine* engine, uint64_t now, uint64_t leader, uint64_t term,
                        const RaftEngineSnapshot* snapshot, RaftEngineUpdate* update);
int raft_engine_installed(RaftEngine* engine, uint64_t now, const RaftEngineSnapshot* snapshot,
                          RaftEngineUpdate* update);
/* To peer 0: to whoever has most. */
int raft_engine_transfer(RaftEngine* engine, uint64_t now, uint64_t peer, RaftEngineUpdate* update);

uint64_t raft_engine_term(const RaftEngine* engine);
uint64_t raft_engine_voted_for(const RaftEngine* engine);
uint64_t raft_engine_commit(const RaftEngine* engine);
/* The last entry that was reported as persisted. */
uint64_t raft_engine_stored(const RaftEngine* engine);
int raft_engine_state(const RaftEngine* engine);
/* 0: none is known. */
uint64_t raft_engine_leader_id(RaftEngine* engine);
uint64_t raft_engine_transferee(const RaftEngine* engine);
/* When raft_engine_timeout is due; for followers and candidates. */
uint64_t raft_engine_timeout_at(const RaftEngine* engine);
/* What a peer is known to have; false when this one does not lead, or does not know it. */
bool raft_engine_match(const RaftEngine* engine, uint64_t peer, uint64_t* index);

#ifdef __cplusplus
}
#endif

#endif
