# Heads of the frames between the peers of a cluster. Layout and rules: docs/contributing/wire_formats.md.
# Other versions read them: add fields at the end, never change or reuse a number.
@0xd2b1f5a4c07e9386;

using Cxx = import "/capnp/c++.capnp";
using Protocol = import "protocol.capnp";
$Cxx.namespace("peerq::wire::schema");

# Null but for the peer: the cluster is not formed.
struct Founding {
  peer @0 :UInt64;
  firstQueue @1 :UInt64;
  # 16 bytes each.
  cluster @2 :Data;
  receiptKey @3 :Data;
  members @4 :List(Protocol.Welcome.Peer);
  entryVersion @5 :UInt16;
}

# Stands before the frame of a call.
struct Forwarded {
  principal @0 :UInt64;
}

# Raft messages, snapshot offers, chunk requests, chunks and status reports. The bodies of records and the
# bytes of chunks follow this head unchanged and in order, each padded with zeros to a word. Messages that are
# sent together share a frame, up to about 1 MiB. The head may have at most 4 MiB, record types must be known,
# and the rest must be exactly the announced bodies.
struct PeerWords {
  words @0 :List(Word);
  # The two replicas, if the messages are those of a spread shard; otherwise 0.
  sender @1 :UInt64;
  receiver @2 :UInt64;
}

struct Word {
  # Of the sender, or of the offer.
  term @0 :UInt64;
  shard @1 :UInt32;

  union {
    append @2 :Append;
    appended @3 :Appended;
    vote @4 :Vote;
    voted @5 :Voted;
    takeOver @6 :LogEnd;
    offer @7 :Offer;
    wanted @8 :ChunkName;
    chunk @9 :Chunk;
    standing @10 :Standing;
  }

  # Records follow `previous` one after the other.
  struct Append {
    previous @0 :UInt64;
    previousTerm @1 :UInt64;
    committed @2 :UInt64;
    records @3 :List(Record);
  }

  # Its body is behind the head.
  struct Record {
    term @0 :UInt64;
    bytes @1 :UInt32;
    # 1 command, 2 barrier, 3 configuration change.
    type @2 :UInt8;
  }

  struct Appended {
    last @0 :UInt64;
    rejected @1 :UInt64;
  }

  struct LogEnd {
    last @0 :UInt64;
    lastTerm @1 :UInt64;
  }

  struct Vote {
    last @0 :UInt64;
    lastTerm @1 :UInt64;
    trial @2 :Bool;
    disruptsLeader @3 :Bool;
  }

  struct Voted {
    granted @0 :Bool;
    trial @1 :Bool;
  }

  struct Offer {
    stream @0 :UInt64;
    bytes @1 :UInt64;
    # Of the state's last entry.
    index @2 :UInt64;
    indexTerm @3 :UInt64;
    generation @4 :UInt64;
    configurationIndex @5 :UInt64;
    configuration @6 :Data;
  }

  struct ChunkName {
    stream @0 :UInt64;
    chunk @1 :UInt64;
  }

  # Its bytes are behind the head.
  struct Chunk {
    stream @0 :UInt64;
    chunk @1 :UInt64;
    bytes @2 :UInt32;
  }

  # How the sender is with the shard.
  struct Standing {
    mayLead @0 :Bool;
    # The newest that it reads.
    entryVersion @1 :UInt16;
    # Of the state as of an entry.
    comparedAt @2 :UInt64;
    digestHigh @3 :UInt64;
    digestLow @4 :UInt64;
    agreed @5 :Bool;
    full @6 :Bool;
    # Its calendar; 0: not said.
    wallMs @7 :Int64;
    # In the report of the data shard; it lists the peers only when the leader sends it. In a cluster that
    # uses spread shards, the catalog's report has one too, without peers.
    view @8 :Protocol.Cluster;
    # Of PeerProblem in port/membership.hpp.
    problem @9 :UInt8;
    # Only from a leader: its term, its last entry, and the last entry that the receiver acknowledged.
    term @10 :UInt64;
    last @11 :UInt64;
    acknowledged @12 :UInt64;
    idle @13 :Bool;
    replicated @14 :Bool;
    # Of DiskReport in port/peer_network.hpp, if `hasDisk`. They fill the last free bits of the first word.
    hasDisk @15 :Bool;
    diskSlow @16 :Bool;
    diskLow @17 :Bool;
    writeMs @18 :UInt16;
    roomMib @19 :UInt16;
    zone @20 :Text;
    round @21 :UInt64;
    clusterVersion @22 :UInt16;
    isNew @23 :Bool;
    listsItself @24 :Bool;
    awaitsTakeover @25 :Bool;
  }
}
