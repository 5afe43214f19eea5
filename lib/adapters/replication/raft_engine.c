#include "raft_engine.h"

#include <raft.h>
#include <stdlib.h>
#include <string.h>

#include "raft_probe.h"

_Static_assert(RAFT_VERSION_NUMBER == 2201,
               "who frees what was read in libraft 0.22.1 and changes without a new soname");

/* The macros have no parentheses. */
enum {
  changed_term = (RAFT_UPDATE_CURRENT_TERM),
  changed_vote = (RAFT_UPDATE_VOTED_FOR),
  changed_entries = (RAFT_UPDATE_ENTRIES),
  changed_snapshot = (RAFT_UPDATE_SNAPSHOT),
  changed_messages = (RAFT_UPDATE_MESSAGES),
};

/* As the engine itself sends them. */
enum { vote_version = 2, result_version = 2 };

struct RaftEngine {
  struct raft raft;
  /* Of the last step, for the caller to read. */
  RaftEngineMessage* messages;
  size_t messages_max;
};

static struct raft_configuration configuration_of(const void* bytes, size_t size) {
  struct raft_configuration out;
  struct raft_buffer buffer = {(void*)bytes, size};
  if (raft_configuration_decode(&buffer, &out) != 0) abort(); /* checked by the caller, so: no memory */
  return out;
}

static struct raft_snapshot_metadata metadata_of(const RaftEngineSnapshot* snapshot) {
  struct raft_snapshot_metadata out;
  memset(&out, 0, sizeof(out));
  out.index = snapshot->index;
  out.term = snapshot->term;
  out.configuration_index = snapshot->configuration_index;
  out.configuration = configuration_of(snapshot->configuration, snapshot->configuration_size);
  return out;
}

/* Entries as the engine wants them. All share one token as their batch, which is what it frees. */
static struct raft_entry* new_entries(size_t count) {
  if (count == 0) return NULL;
  struct raft_entry* out = raft_calloc(count, sizeof(*out));
  void* token = raft_malloc(1);
  if (out == NULL || token == NULL) abort();
  for (size_t i = 0; i < count; ++i) out[i].batch = token;
  return out;
}

static void set_entry(struct raft_entry* to, const RaftEngineEntry* from) {
  to->term = from->term;
  to->type = (enum raft_entry_type)from->type;
  to->buf.base = (void*)from->body;
  to->buf.len = from->body_size;
}

static struct raft_entry* entries_of(const RaftEngineEntry* entries, size_t count) {
  struct raft_entry* out = new_entries(count);
  for (size_t i = 0; i < count; ++i) set_entry(&out[i], &entries[i]);
  return out;
}

static RaftEngineMessage message_of(const struct raft_message* message) {
  RaftEngineMessage out;
  memset(&out, 0, sizeof(out));
  out.type = (int)message->type;
  out.peer = message->server_id;
  switch (message->type) {
    case RAFT_APPEND_ENTRIES: out.index = message->append_entries.prev_log_index; break;
    case RAFT_APPEND_ENTRIES_RESULT:
      out.term = message->append_entries_result.term;
      out.index = message->append_entries_result.last_log_index;
      out.rejected = message->append_entries_result.rejected;
      break;
    case RAFT_REQUEST_VOTE:
      out.term = message->request_vote.term;
      out.index = message->request_vote.last_log_index;
      out.index_term = message->request_vote.last_log_term;
      out.disrupts_leader = message->request_vote.disrupt_leader;
      out.is_pre_vote = message->request_vote.pre_vote;
      break;
    case RAFT_REQUEST_VOTE_RESULT:
      out.term = message->request_vote_result.term;
      out.granted = message->request_vote_result.vote_granted;
      out.is_pre_vote = message->request_vote_result.pre_vote;
      break;
    case RAFT_INSTALL_SNAPSHOT: break;
    case RAFT_TIMEOUT_NOW:
      out.term = message->timeout_now.term;
      out.index = message->timeout_now.last_log_index;
      out.index_term = message->timeout_now.last_log_term;
      break;
  }
  return out;
}

static void report_messages(RaftEngine* engine, const struct raft_update* from, RaftEngineUpdate* to) {
  if ((from->flags & changed_messages) == 0) return;
  if (from->messages.n > engine->messages_max) {
    engine->messages_max = from->messages.n;
    void* grown = realloc(engine->messages, engine->messages_max * sizeof(*engine->messages));
    if (grown == NULL) abort(); /* a peer without memory cannot take part in Raft */
    engine->messages = grown;
  }
  for (unsigned i = 0; i < from->messages.n; ++i) engine->messages[i] = message_of(&from->messages.batch[i]);
  to->messages = engine->messages;
  to->message_count = from->messages.n;
}

static int step(RaftEngine* engine, uint64_t now, struct raft_event* event, RaftEngineUpdate* out) {
  struct raft_update update;
  memset(&update, 0, sizeof(update));
  memset(out, 0, sizeof(*out));
  event->time = now;
  const int status = raft_step(&engine->raft, event, &update);
  if (status != 0) return status;
  out->hard_changed = (update.flags & (changed_term | changed_vote)) != 0;
  out->install = (update.flags & changed_snapshot) != 0;
  if ((update.flags & changed_entries) != 0) {
    out->entries_index = update.entries.index;
    out->entry_count = update.entries.n;
    out->own_entry = update.entries.batch == &engine->raft.barrier;
    if (out->own_entry) raft_free(engine->raft.barrier.buf.base);
  }
  if (out->install) {
    raft_free(update.snapshot.chunk.base);
    raft_configuration_close(&update.snapshot.metadata.configuration);
  }
  report_messages(engine, &update, out);
  return 0;
}

static struct raft_event event_of(enum raft_event_type type) {
  struct raft_event event;
  memset(&event, 0, sizeof(event));
  event.type = type;
  return event;
}

static struct raft_message message_from(uint64_t peer, enum raft_message_type type) {
  struct raft_message message;
  memset(&message, 0, sizeof(message));
  message.type = type;
  message.server_id = peer;
  message.server_address = "";
  return message;
}

bool raft_engine_is_supported(void) { return raft_probe_ownership(); }

RaftEngine* raft_engine_open(uint64_t id, unsigned seed, unsigned election_timeout_ms) {
  RaftEngine* engine = calloc(1, sizeof(*engine));
  if (engine == NULL) return NULL;
  if (raft_init(&engine->raft, NULL, NULL, id, "") != 0) {
    free(engine);
    return NULL;
  }
  /* Before any step: the one it comes with writes into memory that all threads share. */
  engine->raft.tracer = NULL;
  raft_seed(&engine->raft, seed);
  raft_set_pre_vote(&engine->raft, true);
  raft_set_election_timeout(&engine->raft, election_timeout_ms);
  return engine;
}

void raft_engine_close(RaftEngine* engine) {
  raft_close(&engine->raft, NULL);
  free(engine->messages);
  free(engine);
}

int raft_engine_start(RaftEngine* engine, uint64_t now, uint64_t term, uint64_t vote,
                      const RaftEngineSnapshot* snapshot, uint64_t first, const RaftEngineRun* runs,
                      size_t run_count, RaftEngineUpdate* update) {
  struct raft_snapshot_metadata metadata;
  struct raft_event event = event_of(RAFT_START);
  event.start.term = term;
  event.start.voted_for = vote;
  if (snapshot != NULL) {
    metadata = metadata_of(snapshot);
    event.start.metadata = &metadata;
  }
  event.start.start_index = first;
  size_t entry_count = 0;
  for (size_t run = 0; run < run_count; ++run) entry_count += runs[run].count;
  struct raft_entry* const given = new_entries(entry_count);
  for (size_t run = 0, at = 0; run < run_count; ++run) {
    for (size_t i = 0; i < runs[run].count; ++i) set_entry(&given[at++], &runs[run].entry);
  }
  event.start.entries = given;
  event.start.n_entries = (unsigned)entry_count;
  const int status = step(engine, now, &event, update);
  /* After an error the engine has freed them. */
  if (status == 0 && given != NULL) {
    raft_free(given[0].batch);
    raft_free(given);
  }
  return status;
}

static int receive_append(RaftEngine* engine, uint64_t now, const RaftEngineMessage* message,
                          struct raft_event* event, RaftEngineUpdate* update) {
  struct raft_append_entries* append = &event->receive.message->append_entries;
  struct raft_entry* entries = entries_of(message->entries, message->entry_count);
  append->term = message->term;
  append->prev_log_index = message->index;
  append->prev_log_term = message->index_term;
  append->leader_commit = message->commit;
  append->entries = entries;
  append->n_entries = (unsigned)message->entry_count;
  void* const token = entries == NULL ? NULL : entries[0].batch;
  const int status = step(engine, now, event, update);
  /* The token is the engine's to free unless it asks for entries to be stored. */
  if (status == 0 && update->entry_count > 0) raft_free(token);
  raft_free(entries);
  return status;
}

static struct raft_server* own_server(struct raft* raft) {
  for (unsigned i = 0; i < raft->configuration.n; ++i) {
    if (raft->configuration.servers[i].id == raft->id) return &raft->configuration.servers[i];
  }
  return NULL;
}

/* The engine denies every vote where the configuration says that this peer has none. */
static int step_as_voter(RaftEngine* engine, uint64_t now, struct raft_event* event,
                         RaftEngineUpdate* update) {
  struct raft_server* own = own_server(&engine->raft);
  if (own == NULL || own->role != RAFT_STANDBY) return step(engine, now, event, update);
  own->role = RAFT_VOTER;
  const int status = step(engine, now, event, update);
  own_server(&engine->raft)->role = RAFT_STANDBY; /* a vote changes no configuration */
  return status;
}

int raft_engine_receive(RaftEngine* engine, uint64_t now, const RaftEngineMessage* message,
                        RaftEngineUpdate* update) {
  struct raft_message received = message_from(message->peer, (enum raft_message_type)message->type);
  struct raft_event event = event_of(RAFT_RECEIVE);
  event.receive.message = &received;
  switch (received.type) {
    case RAFT_APPEND_ENTRIES: return receive_append(engine, now, message, &event, update);
    case RAFT_APPEND_ENTRIES_RESULT:
      received.append_entries_result.version = result_version;
      received.append_entries_result.term = message->term;
      received.append_entries_result.last_log_index = message->index;
      break;
    case RAFT_REQUEST_VOTE:
      received.request_vote.version = vote_version;
      received.request_vote.term = message->term;
      received.request_vote.candidate_id = message->peer;
      received.request_vote.last_log_index = message->index;
      received.request_vote.last_log_term = message->index_term;
      received.request_vote.disrupt_leader = message->disrupts_leader;
      received.request_vote.pre_vote = message->is_pre_vote;
      if (message->as_voter) return step_as_voter(engine, now, &event, update);
      break;
    case RAFT_REQUEST_VOTE_RESULT:
      received.request_vote_result.version = vote_version;
      received.request_vote_result.term = message->term;
      received.request_vote_result.vote_granted = message->granted;
      received.request_vote_result.pre_vote = message->is_pre_vote;
      break;
    case RAFT_TIMEOUT_NOW:
      received.timeout_now.term = message->term;
      received.timeout_now.last_log_index = message->index;
      received.timeout_now.last_log_term = message->index_term;
      break;
    default: return RAFT_INVALID;
  }
  return step(engine, now, &event, update);
}

int raft_engine_timeout(RaftEngine* engine, uint64_t now, RaftEngineUpdate* update) {
  /* After a failed election the engine would raise the term again and again, without a pre-vote (R37).
   * A transfer's target that reaches no majority could then keep the others from electing a leader. */
  if (engine->raft.state == RAFT_CANDIDATE && now >= raft_timeout(&engine->raft)) {
    engine->raft.candidate_state.in_pre_vote = true;
    engine->raft.candidate_state.disrupt_leader = false;
  }
  struct raft_event event = event_of(RAFT_TIMEOUT);
  return step(engine, now, &event, update);
}

int raft_engine_submit(RaftEngine* engine, uint64_t now, const RaftEngineEntry* entry,
                       RaftEngineUpdate* update) {
  static char token; /* the engine looks whether there is one, and leaves it alone */
  struct raft_entry submitted;
  memset(&submitted, 0, sizeof(submitted));
  submitted.term = entry->term;
  submitted.type = (enum raft_entry_type)entry->type;
  submitted.buf.base = (void*)entry->body;
  submitted.buf.len = entry->body_size;
  submitted.batch = &token;
  struct raft_event event = event_of(RAFT_SUBMIT);
  event.submit.entries = &submitted;
  event.submit.n = 1;
  return step(engine, now, &event, update);
}

int raft_engine_persisted(RaftEngine* engine, uint64_t now, uint64_t index, RaftEngineUpdate* update) {
  struct raft_event event = event_of(RAFT_PERSISTED_ENTRIES);
  event.persisted_entries.index = index;
  return step(engine, now, &event, update);
}

int raft_engine_configured(RaftEngine* engine, uint64_t now, uint64_t index, const void* configuration,
                           size_t configuration_size, RaftEngineUpdate* update) {
  struct raft_event event = event_of(RAFT_CONFIGURATION);
  event.configuration.index = index;
  event.configuration.conf = configuration_of(configuration, configuration_size);
  return step(engine, now, &event, update);
}

int raft_engine_snapshot(RaftEngine* engine, uint64_t now, const RaftEngineSnapshot* snapshot,
                         RaftEngineUpdate* update) {
  struct raft_event event = event_of(RAFT_SNAPSHOT);
  event.snapshot.metadata = metadata_of(snapshot);
  return step(engine, now, &event, update);
}

int raft_engine_install(RaftEngine* engine, uint64_t now, uint64_t leader, uint64_t term,
                        const RaftEngineSnapshot* snapshot, RaftEngineUpdate* update) {
  struct raft_message received = message_from(leader, RAFT_INSTALL_SNAPSHOT);
  received.install_snapshot.term = term;
  received.install_snapshot.last_index = snapshot->index;
  received.install_snapshot.last_term = snapshot->term;
  received.install_snapshot.conf_index = snapshot->configuration_index;
  received.install_snapshot.conf = configuration_of(snapshot->configuration, snapshot->configuration_size);
  received.install_snapshot.data.base = raft_malloc(1); /* the engine wants something to pass on */
  received.install_snapshot.data.len = 1;
  if (received.install_snapshot.data.base == NULL) abort();
  struct raft_event event = event_of(RAFT_RECEIVE);
  event.receive.message = &received;
  return step(engine, now, &event, update);
}

int raft_engine_installed(RaftEngine* engine, uint64_t now, const RaftEngineSnapshot* snapshot,
                          RaftEngineUpdate* update) {
  struct raft_event event = event_of(RAFT_PERSISTED_SNAPSHOT);
  event.persisted_snapshot.metadata = metadata_of(snapshot);
  event.persisted_snapshot.last = true;
  return step(engine, now, &event, update);
}

int raft_engine_transfer(RaftEngine* engine, uint64_t now, uint64_t peer, RaftEngineUpdate* update) {
  struct raft_event event = event_of(RAFT_TRANSFER);
  event.transfer.server_id = peer;
  return step(engine, now, &event, update);
}

uint64_t raft_engine_term(const RaftEngine* engine) { return raft_current_term(&engine->raft); }
uint64_t raft_engine_voted_for(const RaftEngine* engine) { return raft_voted_for(&engine->raft); }
uint64_t raft_engine_commit(const RaftEngine* engine) { return raft_commit_index(&engine->raft); }
uint64_t raft_engine_stored(const RaftEngine* engine) { return engine->raft.last_stored; }
int raft_engine_state(const RaftEngine* engine) { return engine->raft.state; }

uint64_t raft_engine_leader_id(RaftEngine* engine) {
  if (engine->raft.state == RAFT_LEADER) return engine->raft.id;
  return engine->raft.state == RAFT_FOLLOWER ? engine->raft.follower_state.current_leader.id : 0;
}

uint64_t raft_engine_transferee(const RaftEngine* engine) { return raft_transferee(&engine->raft); }
uint64_t raft_engine_timeout_at(const RaftEngine* engine) { return raft_timeout(&engine->raft); }

bool raft_engine_match(const RaftEngine* engine, uint64_t peer, uint64_t* index) {
  raft_index match = 0;
  if (raft_match_index(&engine->raft, peer, &match) != 0) return false;
  *index = match;
  return true;
}
