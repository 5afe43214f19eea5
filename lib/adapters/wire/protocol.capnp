# Heads of the frames between a client and a server. Layout and rules: docs/contributing/wire_formats.md.
# Other versions read them: add fields at the end, never change or reuse a number.
#
# A sender may leave out the last fields of a struct, which then read as 0; see short_forms.hpp.
# Time fields name their unit. A server's clock counts nanoseconds from an arbitrary origin.
@0xaeac37c67bf641c1;

using Cxx = import "/capnp/c++.capnp";
using Log = import "entry.capnp";
$Cxx.namespace("peerq::wire::schema");

struct Hello {
  versionMin @0 :UInt16;
  versionMax @1 :UInt16;
  features @2 :UInt64;
  # 32 bytes.
  nonce @3 :Data;
  # 16 bytes; null: any.
  cluster @4 :Data;
}

struct Greeting {
  version @0 :UInt16;
  features @1 :UInt64;
  peer @2 :UInt64;
  nonce @3 :Data;
  cluster @4 :Data;
}

struct Login {
  # 0 none, 1 password, 2 key, 3 peer.
  method @0 :UInt16;
  user @1 :Text;
  proof @2 :Data;
  # From a peer: its id, and its address if it joins without an administrator.
  peer @3 :UInt64;
  address @4 :Text;
}

struct Welcome {
  principal @0 :UInt64;
  nowNs @1 :Int64;
  # Only a peer gets the other fields.
  proof @2 :Data;
  peers @3 :List(Peer);
  # Index of the log's entry that names them.
  asOf @4 :UInt64;
  founders @5 :List(Text);
  # 16 bytes, or null.
  cluster @6 :Data;
  hasQuorum @7 :Bool;

  struct Peer {
    id @0 :UInt64;
    # 0 standby (learner), 1 voter, 2 spare.
    role @1 :UInt8;
    address @2 :Text;
  }
}

struct Refusal {
  # Numbers of errors are listed in docs/contributing/wire_formats.md.
  error @0 :UInt16;  # Never 0.
  detail @1 :Text;
}

struct Ping {
  number @0 :UInt64;
  # Asks for a longer silence between pings. The server pings such a client when it loses its leader, and
  # stops naming the leader after three pings without a call.
  keepAliveMs @1 :UInt32;
}

struct Pong {
  number @0 :UInt64;  # The ping's.
  nowNs @1 :Int64;
  # From a peer that forwards calls: the leader, and its address for other peers.
  leader @2 :UInt64;
  address @3 :Text;
  # The peer can neither serve nor forward calls now.
  hasNoLeader @4 :Bool;
  # The silence that the server grants.
  keepAliveMs @5 :UInt32;
  # To a peer: another cluster with a quorum calls the responder.
  hasRival @6 :Bool;
}

struct CancelCall {
  number @0 :UInt64;
  # What a receive is granted meanwhile stays leased: its caller has gone, and may repeat it.
  mayAskAgain @1 :Bool;
}

struct Call {
  number @0 :UInt64;
  timeoutMs @1 :Int64;  # How long the caller still waits; 0 = no limit.
  # How long a receive waits for its first message. A transaction that waits for room has 1. A coalesced call
  # has the number of its members, for the metrics. A change of a user has 1 to skip the check of subscribers.
  waitMs @2 :Int64;
  shard @3 :UInt32;
  # The values granted with each lease that the command names, in order: columns of one length.
  seals @4 :List(UInt64);
  epochs @5 :List(UInt32);
  # Of the queue that is updated, or the `subjects_version` of the one that is subscribed; 0 = any.
  expectedVersion @6 :UInt64;
  # An earlier attempt may have been applied.
  repeated @7 :Bool;
  # By the server's clock; 0 = none. The command is not started after its deadline.
  deadlineNs @8 :Int64;
  # No attempt of this catalog change was sent before this time.
  firstSentNs @9 :Int64;
  # This send must not be stored behind one with a higher number of its session.
  inOrder @10 :Bool;
  # The attempt id of this receive has not been used before, or the server may skip this coalesced send.
  firstTry @11 :Bool;
  # One bit for each part of its queue that a send avoids.
  avoidedParts @12 :UInt64;
  # The last handover of the part that the routing has considered, and whether the part may relay the send.
  generation @13 :UInt8;
  mayRelay @14 :Bool;
}

struct Ask {
  # Of its fields after `epochs`, only `generation` applies.
  call @0 :Call;
  #   question          arguments                                     field of the answer
  #   0 find queue      name                                          configs
  #   1 list queues     name (a prefix), after, max                   configs
  #   2 facts           queue                                         facts
  #   3 page            page                                          page
  #   4 get             queue, id                                     page, with one message
  #   5 explain         queue, id                                     explanation
  #   6 groups          queue, after, max, groupState                 groups
  #   7 redrive status  queue                                         redrive
  #   8 schedules       queue, after; or queue, name for one with     schedules
  #                     its message
  #   9 outcome         queue, id; waits for the outcome              outcome
  #   10 usage          of the server's disk                          usage
  #   11 list users     after, max                                    users
  #                     name: that user's password hash               report
  #   12 cluster        the peers, as this server sees them           cluster, shards
  #   13 available      peers only: queue; waits up to max ms         count
  #   14 shard          peers only: the shard that the call names     shards
  #   15 backup         administrators only: see `step`               backup
  #   16 handover       peers only: the parent's groups; after, max   handover
  #   17 readiness      of this server                                report
  #   18 metrics        name: MetricsOptions, encoded like a report   report
  #   19 confirm clock  administrators only                           none
  question @1 :UInt16;
  max @2 :UInt32;
  queue @3 :UInt64;
  id @4 :Log.Kick.Id;
  name @5 :Text;
  after @6 :Text;
  page @7 :PageRequest;
  # 0 any, 1 parked, 2 paused.
  groupState @8 :UInt8;
  # Any peer answers questions 0 to 8 from its own state, and `page.applied` gives its log position.
  staleOk @9 :Bool;
  # The step of a backup. These five fields are those of port/backup_call.hpp.
  step @10 :UInt8;  # 0 pause, 1 pin, 2 resume, 3 read, 4 release the log, 5 poll, 6 end.
  file @11 :UInt8;  # 0 log, 1 state, 2 journal.
  shard @12 :UInt32;
  ticket @13 :UInt64;
  offset @14 :UInt64;
  # Unavailable parts of a spread queue may be left out of facts, pages and groups; see `missingShards`.
  allowsPartial @15 :Bool;
  # Questions 0 and 1 are about topics. In `configs` each is followed by its subscribers.
  ofTopics @16 :Bool;
}

struct PageRequest {
  queue @0 :UInt64;
  after @1 :UInt64;
  maxMessages @2 :UInt64;
  deliverableOnly @3 :Bool;
  withoutPayload @4 :Bool;
  hasState @5 :Bool;
  state @6 :UInt8;  # As in MessageInfo.
  scan @7 :UInt8;  # engine::LaneScan.
  part @8 :UInt8;
}

struct Answer {
  number @0 :UInt64;
  # By the server's clock, and by the shard's.
  stampedAtNs @1 :Int64;
  stampedLeaseUs @2 :Int64;
  # If a transaction fails with queue_deleted: the index of that part, from 0. With queue_full: 2 for
  # back-pressure, and 1 for any other cause. If the call's session has gone past it: a `LaterNumber`.
  count @3 :UInt64;
  error @4 :UInt16;
  skipped @5 :Bool;
  detail @6 :Text;
  items @7 :Items;
  grants @8 :List(Grant);
  # What was asked for, or changed in the catalog.
  shown @9 :Shown;
  cluster @10 :Cluster;
  shards @11 :Shards;
  backup @12 :Backup;
  # The call has failed because a shard has no majority.
  shardDown @13 :Bool;
  # The `avoidedParts` with which to resend a refused send, or otherwise to make the next small sends.
  partsToAvoid @14 :UInt64;
  # The shards that a partial answer lacks.
  missingShards @15 :List(UInt32);
  # The queues that are spread after their creation.
  spreading @16 :List(Spreading);
  # The layout of engine::HandoverReport.
  handover @17 :Data;
  # See docs/contributing/wire_formats.md, reports.
  report @18 :Data;
  # Of an error: port::ErrorCause. 0.6.0 sends 0. It lies in the padding of the short form.
  cause @19 :UInt8;
  # The grants are those of a receive whose `forWindow` was honoured. It also lies in that padding.
  keepsTurns @20 :Bool;

  # Columns: one element per message sent or lease settled. All but the first are null when every item has 0.
  struct Items {
    errors @0 :List(UInt16);
    ids @1 :List(Log.Kick.Id);
    # A publish is a send to the topic's id. In its answer, this is the number of matching queues.
    grantedMs @2 :List(Int64);
    # 1 already gone, 2 already returned, 4 deduplicated, 8 requester gone.
    flags @3 :List(UInt8);
  }

  struct Grant {
    queue @0 :UInt64;
    sequence @1 :UInt64;
    deadlineUs @2 :Int64;
    firstSentMs @3 :Int64;
    seal @4 :UInt64;
    attempt @5 :UInt32;
    epoch @6 :UInt32;
    receiveCount @7 :UInt32;
    payloadBytes @8 :UInt32;
    priority @9 :UInt8;
    # Null: (queue, sequence).
    id @10 :Log.Kick.Id;
    # Null if there is no source, group or note.
    extras @11 :Extras;
    # What remains of the time-to-live in ms, or 0. The two parts fill the struct's padding.
    timeToLiveLow @12 :UInt32;
    timeToLiveHigh @13 :UInt16;
    # How many leases in a row have expired (S71). It takes the last byte of the padding.
    expiredLeases @14 :UInt8;
  }

  struct Extras {
    source @0 :UInt64;
    groupId @1 :Data;
    # An engine::NoteRow.
    note @2 :Data;
  }

  # The fields are those of SpreadStatus in base/spreading.hpp.
  struct Spreading {
    queue @0 :Text;
    stage @1 :UInt8;
    shards @2 :UInt32;
    messagesLeft @3 :UInt64;
    groupsLeft @4 :UInt64;
  }
}

# Each is null when it was not asked for. A row has the fields of its `layout` function in
# include/peerq/engine/rows, little-endian and without gaps or checksum. A text is a 4-byte length and the
# bytes. A time has 8 bytes: ms since 1970, or microseconds of lease time. A row may end at any `more`; the
# missing fields then have their initial values.
struct Shown {
  configs @0 :List(Config);
  facts @1 :Facts;
  page @2 :Page;
  explanation @3 :Explanation;
  groups @4 :Groups;
  redrive @5 :Data;  # An engine::RedriveRow.
  schedules @6 :List(Schedule);
  outcome @7 :Data;  # An engine::OutcomeRow.
  usage @8 :Usage;
  users @9 :List(User);

  struct Config {
    queue @0 :UInt64;
    version @1 :UInt64;
    deadLetter @2 :UInt64;
    paused @3 :Bool;
    name @4 :Text;
    options @5 :Log.QueueOptions;
    family @6 :UInt64;
    # 0 if the answer does not tell when its queues were created.
    createdMs @7 :Int64;
    # In the answer to a question about topics: the layout of engine::TopicRole.
    topic @8 :Data;
  }

  struct Facts {
    # An engine::QueueRow.
    counters @0 :Data;
    oldestMs @1 :Int64;
    hasOldest @2 :Bool;
    atInFlightCap @3 :Bool;
    paused @4 :Bool;
    windowClosed @5 :Bool;
    atRate @6 :Bool;
    # The row in `counters` leaves these out.
    duplicates @7 :UInt64;
  }

  struct Page {
    messages @0 :List(MessageInfo);
    applied @1 :UInt64;
    next @2 :UInt64;
    hasNext @3 :Bool;
    # The deduplication id that each message holds, or an empty one. Null if no message holds one.
    heldIds @4 :List(Data);
  }

  struct MessageInfo {
    id @0 :Log.Kick.Id;
    sequence @1 :UInt64;
    firstSentMs @2 :Int64;
    arrivedMs @3 :Int64;
    dueMs @4 :Int64;
    expiresMs @5 :Int64;
    leaseLeftMs @6 :Int64;
    countedBytes @7 :UInt32;
    payloadBytes @8 :UInt32;
    attempt @9 :UInt32;
    receiveCount @10 :UInt32;
    state @11 :UInt8;  # 0 fresh (never received), 1 delayed, 2 ready again, 3 in flight, 4 parked, 5 moving.
    priority @12 :UInt8;
    deadLettered @13 :Bool;
    groupId @14 :Data;
    # Null: none.
    note @15 :Data;
  }

  struct Explanation {
    state @0 :UInt8;  # As in MessageInfo.
    # Of the first hold that names a lease.
    epoch @1 :UInt32;
    seal @2 :UInt64;
    groupId @3 :Data;
    holds @4 :List(Hold);
  }

  struct Hold {
    # 0 queue paused, 1 window closed, 2 in-flight cap, 3 rate, 4 delayed, 5 in flight, 6 parked, 7 expired.
    # Of its group: 8 leased, 9 delayed, 10 cap, 11 rate, 12 paused, 13 parked, 14 order.
    kind @0 :UInt8;
    attempt @1 :UInt32;
    sequence @2 :UInt64;
    untilMs @3 :Int64;
    leftMs @4 :Int64;
  }

  struct Groups {
    groups @0 :List(Group);
    next @1 :Data;
    hasNext @2 :Bool;
  }

  struct Group {
    groupId @0 :Data;
    live @1 :UInt64;
    ready @2 :UInt64;
    inFlight @3 :UInt64;
    heldUntilMs @4 :Int64;
    open @5 :Bool;
    paused @6 :Bool;
    parked @7 :Bool;
    # Null: none.
    blockedBy @8 :Log.Kick.Id;
    parkedByFailure @9 :Bool;
    # That of the message `blockedBy`.
    lastError @10 :Data;
  }

  struct Schedule {
    name @0 :Text;
    # The layout of engine::ScheduleInfo.
    row @1 :Data;
  }

  struct User {
    name @0 :Text;
    principal @1 :UInt64;
    administrator @2 :Bool;
    hasPassword @3 :Bool;
    # 32 bytes each.
    keys @4 :List(Data);
    patterns @5 :List(Text);
    # Of each pattern: 1 send, 2 receive, 4 manage, 8 look, 16 monitor.
    rights @6 :List(UInt8);
    # The ids only.
    accessKeys @7 :List(Text);
  }

  struct Usage {
    logBytes @0 :UInt64;
    stateBytes @1 :UInt64;
    sendRoom @2 :UInt64;
    refusesSends @3 :Bool;
  }
}

struct Cluster {
  self @0 :UInt64;
  # 0: unknown.
  serving @1 :UInt64;
  term @2 :UInt64;
  last @3 :UInt64;
  applied @4 :UInt64;
  peers @5 :List(Peer);
  # Of the state at `applied`.
  digestHigh @6 :UInt64;
  digestLow @7 :UInt64;

  struct Peer {
    id @0 :UInt64;
    has @1 :UInt64;
    # -1: never, or it is the one that answers.
    silentMs @2 :Int64;
    # Of ServerRole and PeerStage in port/membership.hpp.
    role @3 :UInt8;
    stage @4 :UInt8;
    isKnown @5 :Bool;
    drained @6 :Bool;
    address @7 :Text;
    # Of the records behind `has`.
    lacksBytes @8 :UInt64;
    # By its own word, if `hasProgress`.
    hasProgress @9 :Bool;
    term @10 :UInt64;
    applied @11 :UInt64;
    digestHigh @12 :UInt64;
    digestLow @13 :UInt64;
    # Of Reachability and PeerProblem in port/membership.hpp.
    reachability @14 :UInt8;
    problem @15 :UInt8;
    diskSlow @16 :Bool;
    diskLow @17 :Bool;
    cutOffFrom @18 :List(UInt64);
    zone @19 :Text;
    disk @20 :Disk;
    # Of PeerTraits in port/membership.hpp, if `hasTraits`.
    hasTraits @21 :Bool;
    isNew @22 :Bool;
    listsItself @23 :Bool;
  }

  # Of DiskUsage in port/membership.hpp.
  struct Disk {
    usedBytes @0 :UInt64;
    freeBytes @1 :UInt64;
    limitBytes @2 :UInt64;
  }
}

# The fields are those of port/shard_view.hpp.
struct Shards {
  options @0 :Log.ShardOptions;
  shards @1 :List(Shard);

  struct Shard {
    id @0 :UInt32;
    reconciled @1 :Bool;
    idle @2 :Bool;
    transfers @3 :Bool;
    version @4 :UInt64;
    preferredLeader @5 :UInt64;
    queues @6 :UInt64;
    leader @7 :UInt64;
    bytes @8 :UInt64;
    operationsPerSecond @9 :UInt64;
    replicas @10 :List(Replica);
  }

  struct Replica {
    id @0 :UInt64;
    peer @1 :UInt64;
    lacksBytes @2 :UInt64;
    stage @3 :UInt8;
    reachability @4 :UInt8;
    problem @5 :UInt8;
    lost @6 :Bool;
    votes @7 :Bool;
  }
}

struct Backup {
  pausedAtNs @0 :Int64;
  peer @1 :UInt64;
  logBytes @2 :UInt64;
  stateBytes @3 :UInt64;
  journalBytes @4 :UInt64;
  format @5 :UInt32;
  shards @6 :List(UInt32);
  block @7 :Data;
}
