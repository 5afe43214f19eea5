# One entry of a shard's log: a header and a batch of commands. Layout and rules:
# docs/contributing/wire_formats.md. Bytes are forever: add fields at the end, never change or reuse a number;
# new rules need a new version.
#
# A malformed entry is `corrupt`, which includes an unknown verb and a column of the wrong length.
#
#   version  adds
#   2        Kinds 13 to 26; `results` of a settle, the outcome of a send, session binding of a receive.
#   3        Kinds 27 to 31; session binding of `receiveSeveral`, deduplication scope, home, missed runs.
#   4        A rule: a `moved` that refuses a redriven message refunds it to the redrive.
#   5        `createPlacedQueue`, `changeShards`, and `holdsShards` of a member change.
#   6        `addAccessKey` and `removeAccessKey`.
#   7        Kinds 37 to 40; the verb `recover` of `changeShards`; the verbs `set_zone` and `pass_vote` of
#            `changeMembers`, with `zone` and `reserve`; `duplicateOf` and `pasts` of a send; the right
#            `monitor`; `sqsRules` (S87), which is ignored in an older entry. Two rules: `createPlacedQueue`
#            leaves out shards without a majority, and a session's settlement can take several entries (S44).
#   8        `row`, with row kinds 1 (`SetClockLag`) and 2 (`CancelRunning`); `replanSchedule`;
#            `putUniqueSchedule`; numbered queue options. Topics: `createTopic`, `configureTopic`,
#            `subscribe`, row kind 3 (`Unsubscribe`), and `subjects` and `contentIds` of a send.
#            Row kind 4 (`ResolveDeadLetters`).
#   9        `uniqueKeys` of a send, `putKeyedSchedule`, and row kinds 5 (`CancelByKey`) and 9
#            (`CreateSubscribedTopic`). Five rules: queues count duplicates, a replacement keeps the time that
#            it names (S97), a full subscriber prefers a copy to its older messages (S101), a bulk retry
#            limits its moves for each destination (S108), and messages can return unseen (S110).
#   10       Row kind 10 (`RetryNow`).
#   11       `timeToLiveMaxMs` and `restartsWindow` of a send. Three rules: an outcome is stored with its
#            requester, a message counts its expired leases, and a reject can park its group.
#            Row kind 11 (`MoveHome`).
#   12       The verbs 4 and 5 of `changeGroup`; `forWindow` of a receive (S43, S110). Two rules: a group
#            records the message whose failure parks it (S63), and has a turn for each level (S29).
@0x85d25a62806e87d8;

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("peerq::wire::schema");

struct Entry {
  # Read before anything else; a higher one than the reader's is refused.
  version @0 :UInt16;
  expiryHalted @1 :Bool;  # Time-to-live is suspended (S64).
  leaseUs @2 :Int64;
  wallMs @3 :Int64;
  proposer @4 :UInt64;
  commands @5 :List(Command);
  storageFull @6 :Bool;  # The proposer's disk is full (S54).
  reclaimRests @7 :Bool;  # Purged rows are not reclaimed yet.
}

struct Command {
  # The queue that the command is about; 0 where it goes by name.
  queue @0 :UInt64;
  # Null: (0, 0, 0), the leader's own process.
  origin @1 :Origin;

  # A command's *kind* is its position in this union, from 0 for `tick`.
  union {
    tick @2 :Void;
    send @3 :Send;
    receive @4 :Receive;
    settle @5 :Settle;
    kick @6 :Kick;
    purge @7 :Void;
    configure @8 :Configure;
    createQueue @9 :NamedQueue;
    updateQueue @10 :NamedQueue;
    pauseQueue @11 :NamedQueue;
    deleteQueue @12 :NamedQueue;
    configured @13 :Configured;
    newEpoch @14 :NewEpoch;
    cancel @15 :Cancel;
    changeGroup @16 :ChangeGroup;
    setWindow @17 :SetWindow;
    receiveSeveral @18 :ReceiveSeveral;
    transact @19 :List(Part);
    openSession @20 :UInt64;
    closeSession @21 :UInt64;
    startRedrive @22 :StartRedrive;
    stopRedrive @23 :Void;
    arrive @24 :Arrive;
    moved @25 :Moved;
    putSchedule @26 :PutSchedule;
    extendSchedule @27 :ExtendSchedule;
    removeSchedule @28 :Text;
    putUser @29 :PutUser;
    removeUser @30 :Text;
    grantRights @31 :UserRights;
    revokeRights @32 :UserRights;
    # openSession, with an idle time that is not the default.
    openIdleSession @33 :IdleSession;
    changeMembers @34 :ChangeMembers;
    createPlacedQueue @35 :PlacedQueue;
    changeShards @36 :ChangeShards;
    addAccessKey @37 :AccessKey;
    # Without the secret.
    removeAccessKey @38 :AccessKey;
    spreadQueue @39 :SpreadQueue;
    advanceSpreading @40 :AdvanceSpreading;
    # The layout of engine::GroupRange.
    awaitGroups @41 :Data;
    configurePart @42 :ConfigurePart;
    # Every command that has no member here.
    row @43 :RowCommand;
    # The runs replace the planned ones.
    replanSchedule @44 :ExtendSchedule;
    putUniqueSchedule @45 :UniqueSchedule;
    createTopic @46 :PlacedQueue;
    configureTopic @47 :ConfigureTopic;
    subscribe @48 :Subscribe;
    putKeyedSchedule @49 :KeyedSchedule;
  }
}

struct IdleSession {
  session @0 :UInt64;
  idleMs @1 :Int64;
}

struct Origin {
  session @0 :UInt64;
  sequence @1 :UInt64;
  principal @2 :UInt64;
}

# Columns: one element per message. An optional column is null when every message has its default.
# A plain message thus costs its payload plus 12 bytes, and a delete 16.
struct Send {
  atomic @0 :Bool;
  payloads @1 :List(Data);  # Each is an encoded message (message.capnp).
  countedBytes @2 :List(UInt32);  # Body and attributes, as counted against the limits (S13).
  extras @3 :Extras;
  # Applies to every message.
  sqsRules @4 :Bool;

  struct Extras {
    # 0 to 9; 4 if the column is null.
    priorities @0 :List(UInt8);
    # 0: the queue's delay. Negative: that many ms from now. Positive: a wall time in ms since 1970, so 1
    # means no delay at all.
    dueMs @1 :List(Int64);
    # From the due time. 0: the queue's; -1: none.
    timeToLiveMs @2 :List(Int64);
    groupIds @3 :List(Data);
    deduplicationIds @4 :List(Data);
    # 0: nobody waits for the outcome. Otherwise minus the wait in ms, up to 7 days.
    outcomeUntilMs @5 :List(Int64);
    # The message of which it is known to be a duplicate. Zeros: it is none.
    duplicateOf @6 :List(Kick.Id);
    # The layout of engine::MessagePast. Empty: it has none.
    pasts @7 :List(Data);
    # In a send to a topic. The leader derives these two from the payloads.
    subjects @8 :List(Data);
    contentIds @9 :List(Data);
    uniqueKeys @10 :List(Data);
    # Each copy gets the shorter of this time-to-live and its queue's. 0: no limit.
    timeToLiveMaxMs @11 :List(Int64);
    # 1: a replacement's delay is not capped (S97).
    restartsWindow @12 :List(UInt8);
  }
}

struct Receive {
  maxMessages @0 :UInt32;
  erase @1 :Bool;
  maxBytes @2 :UInt64;
  # 0: the queue's own.
  visibilityMs @3 :Int64;
  attemptId @4 :Data;
  bindToSession @5 :Bool;
  # In a call it is a wish, which a server of 0.6.0 ignores. An entry has it only from version 12 on.
  forWindow @6 :Bool;
}

struct ReceiveSeveral {
  maxMessages @0 :UInt32;
  maxBytes @1 :UInt64;
  visibilityMs @2 :Int64;
  queues @3 :List(Weighted);
  bindToSession @4 :Bool;

  struct Weighted {
    queue @0 :UInt64;
    weight @1 :UInt32;
  }
}

# Of a transaction. Settle's verb is erase.
struct Part {
  queue @0 :UInt64;
  erases @1 :Settle;
  sends @2 :Send;
}

# Columns, as in Send.
struct Settle {
  # 0 delete, 1 extend, 2 nack, 3 release, 4 reject.
  verb @0 :UInt8;
  leases @1 :List(Lease);
  # Default -1. extend: the lease's duration from now. nack: the delay, or -1 for the queue's retry policy.
  valuesMs @2 :List(Int64);
  reasons @3 :List(Data);
  results @4 :List(Data);
  # Applies to every lease.
  sqsRules @5 :Bool;

  struct Lease {
    sequence @0 :UInt64;
    attempt @1 :UInt32;
  }
}

struct Kick {
  maxMessages @0 :UInt32;
  ids @1 :List(Id);

  struct Id {
    incarnation @0 :UInt64;
    sequence @1 :UInt64;
  }
}

struct Configure {
  removed @0 :Bool;
  paused @1 :Bool;
  version @2 :UInt64;
  deadLetter @3 :UInt64;
  name @4 :Text;
  options @5 :QueueOptions;
}

# configure, for a part that hands partitions over or takes some.
struct ConfigurePart {
  configure @0 :Configure;
  # The layout of engine::PartRole.
  role @1 :Data;
}

# configure, for a topic or a subscriber.
struct ConfigureTopic {
  part @0 :ConfigurePart;
  # The layout of engine::TopicRole.
  topic @1 :Data;
}

struct Subscribe {
  topic @0 :Text;
  options @1 :QueueOptions;
  subscriber @2 :Text;
  # The layout of engine::SubjectFilter.
  filter @3 :Data;
  knownId @4 :UInt64;
  knownVersion @5 :UInt64;
}

struct Configured {
  version @0 :UInt64;
}

struct NewEpoch {
  numberFloor @0 :UInt64;
}

struct Cancel {
  ids @0 :List(Kick.Id);
}

struct ChangeGroup {
  # 0 pause, 1 resume, 2 park, 3 unpark, 4 park as a failure does, 5 unpark if a failure parked it.
  verb @0 :UInt8;
  groupId @1 :Data;
}

struct SetWindow {
  version @0 :UInt64;
  open @1 :Bool;
  turnsMs @2 :List(Int64);
}

struct StartRedrive {
  # 0: each message's own source.
  target @0 :UInt64;
  unused @1 :UInt64;
  maxMessages @2 :UInt64;
  # Bit n selects cause n; 0: all. The causes are 0 none, 1 attempts, 2 rejected, 3 time-to-live, 4 retention
  # and 5 overflow. From version 9 on, 0x7fffffff with a target also selects what is no dead letter (S73).
  causes @3 :UInt32;
  rate @4 :UInt32;
  # A queue's name; empty: all.
  source @5 :Text;
}

struct Arrive {
  from @0 :UInt64;
  transfer @1 :UInt64;
  id @2 :Kick.Id;
  payload @3 :Data;
  countedBytes @4 :UInt32;
  attempt @5 :UInt32;
  priority @6 :UInt8;
  redriven @7 :Bool;
  firstSentMs @8 :Int64;
  timeToLiveMs @9 :Int64;
  groupId @10 :Data;
  # A note's row, as the tables have it.
  note @11 :Data;
  # The number of the transfer before this one; 0: a chain begins.
  after @12 :UInt64;
}

struct Moved {
  target @0 :UInt64;
  transfer @1 :UInt64;
  # Number of an error in base/errc.hpp; 0: it is there.
  refused @2 :UInt16;
}

struct PutSchedule {
  name @0 :Text;
  specification @1 :Text;
  zone @2 :Text;
  missed @3 :UInt8;  # Missed runs: 0 one for all, 1 none, 2 all.
  priority @4 :UInt8;
  countedBytes @5 :UInt32;
  anchorMs @6 :Int64;
  timeToLiveMs @7 :Int64;
  payload @8 :Data;
  groupId @9 :Data;
  runsMs @10 :List(Int64);
  # Schedules of the other shards.
  elsewhere @11 :UInt32;
}

struct UniqueSchedule {
  schedule @0 :PutSchedule;
  deduplicationId @1 :Data;
}

struct KeyedSchedule {
  unique @0 :UniqueSchedule;
  uniqueKey @1 :Data;
}

struct ExtendSchedule {
  name @0 :Text;
  version @1 :UInt64;
  runsMs @2 :List(Int64);
  # So many runs between afterMs, the last one known, and the first of runsMs were missed and only count.
  missed @3 :UInt64;
  afterMs @4 :Int64;
}

struct RowCommand {
  # The `row_kind` in the command's traits.
  kind @0 :UInt16;
  fields @1 :Data;
}

struct PutUser {
  create @0 :Bool;
  administrator @1 :Bool;
  # Which of the others are meant: 1 administrator, 2 password, 4 keys.
  set @2 :UInt8;
  name @3 :Text;
  password @4 :Text;
  # 32 bytes each.
  keys @5 :Data;
}

struct UserRights {
  # The sum of 1 send, 2 receive, 4 manage, 8 look and 16 monitor.
  rights @0 :UInt8;
  user @1 :Text;
  pattern @2 :Text;
}

struct AccessKey {
  user @0 :Text;
  id @1 :Text;
  secret @2 :Text;
}

struct ChangeMembers {
  # Of MemberVerb in engine/commands/command.hpp.
  verb @0 :UInt8;
  votes @1 :Bool;
  peer @2 :UInt64;
  union {
    address @3 :Text;
    zone @6 :Text;
  }
  present @4 :List(Member);
  holdsShards @5 :Bool;
  reserve @7 :Bool;

  struct Member {
    peer @0 :UInt64;
    votes @1 :Bool;
    address @2 :Text;
  }
}

struct NamedQueue {
  # pauseQueue: paused; deleteQueue: force; createQueue: the home is for a new queue only;
  # updateQueue: the numbered options keep their values.
  flag @0 :Bool;
  name @1 :Text;
  options @2 :QueueOptions;
}

# Every parameter of a queue. There are no defaults on the wire: a client that creates a queue fills in every
# field, using those of base/queue_options.hpp. Values are carried unchecked, including enumerations; the
# engine validates them, identically on every peer.
#
# Add no fields here. If a numbered option is set, the struct has a fifth pointer, to a Data with their list
# (docs/contributing/wire_formats.md).
struct QueueOptions {
  type @0 :UInt8;  # 0 standard, 1 fifo.
  durability @1 :UInt8;  # 0 sync, 1 interval, 2 memory.
  overflow @2 :UInt8;  # 0 reject, 1 drop oldest, 2 block.
  poison @3 :UInt8;  # 0 skip, 1 park group.
  priorityMode @4 :UInt8;  # 0 strict, 1 weighted.
  hasMaxMessages @5 :Bool;
  hasMaxBytes @6 :Bool;
  hasTimeToLive @7 :Bool;
  hasRetention @8 :Bool;
  deadLetterExpired @9 :Bool;
  contentBasedDeduplication @10 :Bool;
  partitions @11 :UInt32;
  maxReceives @12 :UInt32;
  maxInFlight @13 :UInt32;
  maxInFlightPerGroup @14 :UInt32;
  syncIntervalMs @15 :Int64;
  maxMessageSize @16 :UInt64;
  maxMessages @17 :UInt64;
  maxBytes @18 :UInt64;
  visibilityTimeoutMs @19 :Int64;
  maxLeaseTimeMs @20 :Int64;
  delayMs @21 :Int64;
  timeToLiveMs @22 :Int64;
  retentionMs @23 :Int64;
  retryBaseMs @24 :Int64;
  retryCapMs @25 :Int64;
  retryFactorThousandths @26 :UInt32;
  retryJitterThousandths @27 :UInt32;
  priorityAgingMs @28 :Int64;
  ratePerSecondThousandths @29 :UInt32;
  rateBurst @30 :UInt32;
  groupRatePerSecondThousandths @31 :UInt32;
  groupRateBurst @32 :UInt32;
  deduplicationWindowMs @33 :Int64;
  deadLetterQueue @34 :Text;
  # Null: level + 1.
  weights @35 :List(UInt16);
  tags @36 :List(Tag);
  windows @37 :List(Window);
  # The upper 32 bits of the rates, in thousandths per second.
  rateHigh @38 :UInt32;
  groupRateHigh @39 :UInt32;
  deduplicationScope @40 :UInt8;  # 0 queue, 1 group.
  # A peer's id. 0: the queue is replicated, or in a command, the peer that is asked.
  home @41 :UInt64;
  # Of QueuePlacement in base/queue_options.hpp.
  placement @42 :UInt8;

  struct Tag {
    key @0 :Text;
    value @1 :Text;
  }

  struct Window {
    zone @0 :Text;
    fromMinutes @1 :Int32;
    toMinutes @2 :Int32;
    days @3 :UInt8;  # Bit 0 Monday to bit 6 Sunday.
  }
}

# createQueue with the fields that only a spread queue needs.
struct PlacedQueue {
  queue @0 :NamedQueue;
  beside @1 :Text;
  holders @2 :List(Holder);

  struct Holder {
    peer @0 :UInt64;
    reachable @1 :Bool;
  }
}

struct SpreadQueue {
  name @0 :Text;
  shards @1 :UInt32;
  deduplicateByGroup @2 :Bool;
  holders @3 :List(PlacedQueue.Holder);
}

struct AdvanceSpreading {
  generation @0 :UInt8;
  # The layout of engine::SpreadProgress.
  progress @1 :Data;
}

struct ChangeShards {
  # Of ShardVerb in engine/commands/command.hpp.
  verb @0 :UInt8;
  shard @1 :UInt32;
  version @2 :UInt64;
  replica @3 :UInt64;
  peer @4 :UInt64;
  options @5 :ShardOptions;
}

struct ShardOptions {
  spreadByDefault @0 :Bool;
  replicas @1 :UInt32;
  replicasPerPeer @2 :UInt32;
}
