#!/bin/sh
# Tests the commands for spread queues and their shards. Usage: shards.sh PEERQ STEP
# steps: placement settings single_node inspection moves leaderless shard_backup shard_export fifo_export
# steps: part_limits append_to_parts scale_out zones spreading
. "$(dirname "$0")/common.sh"

placement() {
  serve "shm://$work/socket"
  for _ in 1 2; do
    expect 0 'created wide' "$tool" queue create wide --placement spread --partitions 2
    expect 0 'created plain' "$tool" queue create plain --placement shared
    expect 0 'created near_plain' "$tool" queue create near_plain --beside plain
  done
  expect 0 'created near' "$tool" queue create near --beside wide --partitions 2
  expect 0 'created cache' "$tool" queue create cache --durability memory
  expect 0 '^placement  *spread$' "$tool" queue show wide
  expect 0 '"placement":"spread"' "$tool" --json queue show near
  expect 0 '"placement":"shared"' "$tool" --json queue show near_plain
  expect 0 '"placement":null' "$tool" --json queue show cache

  expect 2 '--placement.*shared.*spread' "$tool" queue create other --placement unset
  expect 2 '--beside needs the name of a queue' "$tool" queue create other --beside ''
  expect 2 'does not exist' "$tool" queue create other --beside nothing
  expect 2 '--placement is fixed when a queue is created' "$tool" queue update plain --placement spread
  expect 2 '--beside is fixed when a queue is created' "$tool" queue update plain --beside wide
  expect 1 'plain exists with --placement shared' "$tool" queue create plain --placement spread
  expect 1 'wide exists with --placement spread' "$tool" queue create wide --placement shared --partitions 2
  expect 1 'plain exists, and --beside' "$tool" queue create plain --beside wide
  expect 1 'wide exists, and --beside' "$tool" queue create wide --beside plain --partitions 2
  expect 0 'updated wide' "$tool" queue update wide --max-receives 3
  expect 0 '"placement":"spread"' "$tool" --json queue show wide
}

settings() {
  serve "shm://$work/socket"
  expect 0 '^{"spread_by_default":false,"replicas":3,"replicas_per_peer":6}$' "$tool" --json cluster shards
  expect 0 '^replicas  *5$' "$tool" cluster shards --replicas 5
  expect 0 '^replicas_per_peer  *64$' "$tool" cluster shards --replicas-per-peer 64
  expect 0 '^spread_by_default  *true$' "$tool" cluster shards --spread-by-default true
  expect 2 '--replicas.*3.*5' "$tool" cluster shards --replicas 4
  for count in 0 65; do
    expect 2 '--replicas-per-peer.*64' "$tool" cluster shards --replicas-per-peer $count
  done
  expect 2 '--spread-by-default.*true' "$tool" cluster shards --spread-by-default maybe
  expect 0 '^{"spread_by_default":true,"replicas":5,"replicas_per_peer":64}$' "$tool" --json cluster shards
  expect 0 'created jobs' "$tool" queue create jobs
  expect 0 '"placement":"spread"' "$tool" --json queue show jobs
  expect 0 '"spread_by_default":false,"replicas":5' "$tool" --json cluster shards --spread-by-default false
}

single_node() {
  serve "shm://$work/socket"
  [ "$("$tool" cluster status)" = 'this node is not part of a cluster' ] || fail "more output without shards"
  expect 0 '^{"peers":0,"shard_options":{.*},"shards":\[\]}$' "$tool" --json cluster status
  expect 0 'created jobs' "$tool" queue create jobs --placement spread --partitions 2
  id=$("$tool" cluster id data)
  expect 0 "^5  *$id  *\(active\|idle\)  *1  *[0-9]* [KM]iB  *[0-9]*  *$id\$" "$tool" cluster status
  expect 0 '^replicas_per_peer  *6$' "$tool" cluster status
  stop TERM
  unset PEERQ_SERVER
  expect 0 "\"shards\":\[{\"shard\":4,\"leader\":$id,\"queues\":1,.*\"move\":null" \
    "$tool" --dir data --json cluster status
}

inspection() {
  serve "shm://$work/socket"
  expect 0 'created jobs' "$tool" queue create jobs --placement spread --partitions 2
  for group in a b c d e f; do expect 0 'sent 1' "$tool" send jobs x --group $group; done
  stop TERM
  expect 0 '^data-5 ' "$tool" inspect data --check
  expect 0 '^jobs  *false  *6 .* 2 of 2$' "$tool" inspect data
  expect 0 '"ready":6,.*"parts":2,"parts_counted":2}' "$tool" --json inspect data
  rm data/shards/4-1/state/data.mdb
  expect 1 '^file  *shards/4-1/state/data.mdb$' "$tool" inspect data
  rm -r data/shards/4-1
  expect 1 '"file":"shards/4-1","offset":0,"what":"the replica is missing"' "$tool" --json inspect data
}

spreading() {
  serve "shm://$work/socket"
  expect 0 'created jobs' "$tool" queue create jobs --type fifo --placement shared
  expect 0 'sent 1' "$tool" send jobs first --group a
  expect 2 'allow that with --deduplicate-by-group, or set --shards to 1' "$tool" queue spread jobs
  expect 1 'at most 6 .*--replicas-per-peer' "$tool" queue spread jobs --shards 7 --deduplicate-by-group
  expect 6 'nothing' "$tool" queue spread nothing
  expect 3 'continues: queue jobs is being spread over 2 shards: draining, 1 message and 1 group left' \
    "$tool" queue spread jobs --shards 2 --deduplicate-by-group --wait 8s
  expect 0 '^queue jobs is being spread over 2 shards: draining' "$tool" cluster status
  expect 0 '"spreading":\[{"queue":"jobs","stage":"draining","shards":2,"messages_left":1,"groups_left":1}' \
    "$tool" --json cluster status
  expect 0 'sent 1' "$tool" send jobs second --group a
  stop TERM
  expect 0 '^jobs  *false  *2 .* 3 of 3$' "$tool" inspect data --check
  expect 0 'jobs  *2' "$tool" salvage data salvaged
  serve "shm://$work/socket"
  expect 0 'created jobs' "$tool" queue create jobs --type fifo --placement shared
  expect 0 '^first$' "$tool" receive jobs
  expect 0 '^second$' "$tool" receive jobs --wait ${wait_limit}s
  expect 0 '^queue jobs is spread over 2 shards$' "$tool" queue spread jobs --shards 2 --wait ${wait_limit}s
  expect 0 '"stage":"complete","shards":4' "$tool" --json queue spread jobs --shards 4 --wait ${wait_limit}s
}

# join NAME: starts a peer that joins the cluster of a. `stop_peer` ends it.
join() { run_peer "$1" "$1.data" --peer "shm://$work/a"; }

# Three peers with the spread queue `jobs` on four shards.
three_peers_with_shards() {
  three_peers
  expect 0 'replicas_per_peer  *4' at a cluster shards --replicas-per-peer 4
  expect 0 'created jobs' at a queue create jobs --placement spread --partitions 4
  soon 0 '/c  *voter .* ok  *4  *[0-4]$' at b cluster status
}

moves() {
  three_peers_with_shards
  address="shm://$work/[abc]"
  soon 0 "^4  *$address .* $address, $address, $address\$" at a cluster status
  expect 2 '--holds-shards requires --learner' at a cluster add "shm://$work/d" --holds-shards
  expect 0 'add' at a cluster add "shm://$work/d" --learner --holds-shards
  join d
  soon 0 'shard [4-7] is moving from peer [0-9]* to peer [0-9]' at a cluster status
  soon 0 '/d  *learner .* ok  *[1-4]  *[0-4]$' at a cluster status
  expect 0 'drain' at a cluster drain "shm://$work/b" --wait ${wait_limit}s
  expect 0 '/b","role":"voter","state":"drained",.*"leaders":0,' at a --json cluster status
  expect 0 'remove' at a cluster remove "shm://$work/b"
  soon 0 '"move":"moving from peer [0-9]* to peer [0-9][^]]*"state":"joining"' at a --json cluster status
  for name in a b c d; do stop_peer KILL $name; done
}

# start_in_zone NAME ZONE: a, b and c are the initial members.
start_in_zone() { run_peer "$1" "$1.data" --peer "$founders" --zone "$2"; }

zones() {
  expect 2 'is not a valid zone' "$tool" serve bad --listen "shm://$work/bad" \
    --peer "shm://$work/bad" --zone 'a b'
  start_in_zone a east
  start_in_zone b east
  start_in_zone c west
  soon 0 'created jobs' at a queue create jobs --placement spread
  soon 0 "losing zone east would leave the cluster's voters and shard 4 without a majority" \
    at c cluster status
  soon 0 '"zone":"west","zone_warning":null' at a --json cluster status
  expect 0 'add' at a cluster add "shm://$work/d" --learner --holds-shards
  start_in_zone d north
  soon 0 '/d  *voter .* ok  *1  *[01]  *north$' at c cluster status
  soon 0 '"zone":"east","zone_warning":null' at c --json cluster status
  for name in a b c d; do stop_peer KILL $name; done
}

# The new peer's share is three of the twelve replicas, which takes two rounds of moves.
scale_out() {
  three_peers_with_shards
  join d
  soon 0 ' info .*a new peer is waiting to join' cat a.log
  expect 0 'add' at a cluster add "shm://$work/d" --learner --holds-shards --wait ${wait_limit}s
  expect 0 '/d  *learner .* [1-3]  *[0-3]$' at a cluster status
  soon 0 '/d  *learner .* 3  *[0-3]$' at a cluster status
  for name in a b c d; do stop_peer KILL $name; done
}

# The shard is on a and on two learners, so that it can lose its majority while the cluster keeps its own.
leaderless() {
  options="--peer shm://$work/a"
  serve "shm://$work/a"
  for name in b c; do
    soon 0 'add' at a cluster add "shm://$work/$name" --learner --holds-shards
    join $name
    expect 0 'add' at a cluster add "shm://$work/$name" --learner --holds-shards --wait ${wait_limit}s
  done
  expect 0 'created jobs' at a queue create jobs --placement spread
  soon 0 '"move":null,"replicas":\[\({[^}]*"health":"ok"},*\)\{3\}\]' at a --json cluster status
  stop_peer KILL c
  soon 0 '^4 .*(unreachable' at a cluster status
  stop_peer KILL b
  soon 3 'no quorum: shard 4 has no leader' at a cluster status
  expect 3 '"has_quorum":true,.*"shard":4,"leader":null' at a --json cluster status
  expect 3 'shard 4 has no leader' at a health
  expect 3 'not done yet: shard 4 has no leader' at a cluster promote "shm://$work/a" --wait 300ms
  join b
  soon 0 '/a  *true' at a health
  expect 2 'shard 4 has a majority' at a cluster recover-shard 4
  expect 0 '' at a send jobs kept
  stop_peer KILL b
  soon 3 'see peerq cluster recover-shard' at a cluster status
  soon 0 'nothing was changed.* continues from the replica on peer' at a cluster recover-shard 4 --dry-run
  expect 3 'shard 4 has no leader' at a health
  expect 0 '"shard":4,"survivor":[0-9]*,"queues":1,"dry_run":false' at a --json cluster recover-shard 4
  soon 0 'kept' at a peek jobs
  stop KILL
}

shard_backup() {
  three_peers_with_shards
  for group in a b c d e f; do expect 0 'sent 1' at a send jobs $group --group $group; done
  expect 1 'has spread shards and is in use; .*--output' "$tool" backup a.disk/data copy
  expect 2 '--output needs a server' "$tool" backup --output copy
  expect 2 'takes no data directory' at b backup a.disk/data --output copy
  expect 2 '--dir cannot be used with --output' "$tool" --dir a.disk/data backup --output copy
  [ ! -e copy ] || fail "a refused backup was made"
  expect 0 '^backup  *copy$' at b backup --output copy
  [ ! -s errors ] || fail "a complete backup has a warning: $(cat errors)"
  for name in a b; do expect 0 'created' at $name queue create cache_$name --durability interval; done
  expect 7 '^backup  *second$' at b backup --output second
  grep -q 'the backup lacks .*: cache_[ab] (peer [0-9]*).*; save' errors || fail "no omission"
  stop_peer TERM c
  peerq_status=0
  "$tool" backup c.disk/data third >output 2>errors || peerq_status=$?
  [ "$peerq_status" = 7 ] || fail "status $peerq_status, not 7"
  grep -q 'the backup lacks .*: cache_a (peer [0-9]*), cache_b' errors || fail "no omission: $(cat errors)"
  grep -q 'may lack a message that was moving' errors || fail "no moving message: $(cat errors)"
  for name in a b; do stop_peer KILL $name; done
  expect 0 '^data-7 ' "$tool" inspect copy --check

  expect 0 '^directory  *data$' "$tool" restore copy data
  expect 0 '"missing_shards":\[\]' "$tool" --json cluster recover data --address "shm://$work/new"
  options="--peer shm://$work/new"
  serve "shm://$work/new"
  soon 0 '"ready":6,' "$tool" --json stats jobs
  stop TERM

  expect 0 '^backup  *closed$' "$tool" backup data closed
  rm -r data/shards/6-*
  expect 1 'no complete replica of shard 6 (queue jobs)' "$tool" backup data partial
  expect 1 'shard 6 (queue jobs).*--allow-missing-shards' "$tool" cluster recover data
  expect 0 '"missing_shards":\[{"shard":6,"queues":\["jobs"\]}\]' \
    "$tool" --json cluster recover data --allow-missing-shards
}

shard_export() {
  serve "shm://$work/socket"
  expect 0 'created plain' "$tool" queue create plain
  "$tool" export | grep -v placement >unplaced
  expect 0 'complete: 1 queue' "$tool" import --check unplaced
  expect 0 'created z.dead' "$tool" queue create z.dead --placement spread --partitions 3
  expect 0 'created jobs' "$tool" queue create jobs --beside z.dead --partitions 3 --dead-letter-queue z.dead
  expect 0 'created other' "$tool" queue create other --placement spread --partitions 3
  for group in a b c d e f; do expect 0 'sent 1' "$tool" send jobs $group --group $group; done
  expect 0 'exported 4 queues and 6 messages' "$tool" export --output all
  expect 0 '"queue":"jobs",.*"beside":"z.dead"}' "$tool" export jobs z.dead
  expect 0 '"queue":"other",.*"placement":"spread"}' cat all
  expect 0 '"queue":"plain",.*"placement":"shared"}' cat all

  expect 0 'imported 1 queue' "$tool" --dir new import unplaced
  expect 0 'deleted' "$tool" --dir new queue delete plain
  expect 0 'true' "$tool" --dir new cluster shards --spread-by-default true
  expect 0 'imported 4 queues and 6 messages' "$tool" --dir new import all
  "$tool" --dir new export | sed 's/,"info":.*//' | sort >again
  sed 's/,"info":.*//' all | sort | diff - again || fail "the copy differs"

  sed 's/"placement":"shared"/"placement":"spread"/' all | grep -v '"jobs"\|"end"' >changed
  echo '{"type":"end"}' >>changed
  expect 1 'plain exists with placement "shared"' "$tool" import changed
}

# A FIFO queue with deduplication scope queue is on one shard, and so are the queues beside it.
fifo_export() {
  serve "shm://$work/socket"
  expect 0 'true' "$tool" cluster shards --spread-by-default true
  for name in m.fifo n.fifo; do expect 0 'created' "$tool" queue create $name --type fifo --partitions 3; done
  for name in a z; do expect 0 'created' "$tool" queue create $name --beside m.fifo --partitions 3; done
  expect 0 'created' "$tool" queue create n.dead --beside n.fifo --partitions 3 \
    --type fifo --deduplication-scope group
  expect 0 'updated' "$tool" queue update n.fifo --dead-letter-queue n.dead
  expect 0 'exported 5 queues' "$tool" export --output all
  for name in a z; do expect 0 "\"queue\":\"$name\",.*\"beside\":\"m.fifo\"}" cat all; done
  expect 0 '"queue":"n.fifo",.*"beside":"n.dead"}' cat all

  expect 0 'imported 5 queues' "$tool" --dir plain import all
  expect 0 '"placement":"shared"' "$tool" --dir plain --json queue show z
  stop TERM
  rm -r data
  serve "shm://$work/socket"
  expect 0 'true' "$tool" cluster shards --spread-by-default true
  expect 0 'imported 5 queues' "$tool" import all
  for name in a m.fifo z; do expect 0 '"placement":"spread"' "$tool" --json queue show $name; done
  expect 0 '"placement":"shared"' "$tool" --json queue show n.fifo
}

# All messages are in one group, and so in one part, which has a third of the limit.
part_limits() {
  serve "shm://$work/socket"
  expect 0 'created' "$tool" queue create jobs --placement spread --partitions 3
  for body in a b c d e f; do expect 0 'sent 1' "$tool" send jobs $body --group one; done
  expect 0 'updated' "$tool" queue update jobs --max-messages 12 --overflow drop_oldest
  expect 0 'exported 1 queue and 6 messages' "$tool" export --output all
  expect 0 'imported 1 queue and 6 messages' "$tool" --dir new import all
  expect 0 'exported 1 queue and 6 messages' "$tool" --dir new export --output again
  expect 0 '"max_messages":12' cat again
  expect 1 'would drop its oldest messages' "$tool" import --append all
  expect 0 'exported 1 queue and 6 messages' "$tool" export --output kept
}

# The messages have no keys, and are more than one part holds.
append_to_parts() {
  serve "shm://$work/socket"
  expect 0 'created' "$tool" queue create jobs --placement spread --partitions 3 \
    --max-messages 90 --overflow reject
  {
    echo '{"type":"peerq-export","version":1}'
    echo '{"type":"queue","queue":"jobs","options":{}}'
    printf '{"type":"message","queue":"jobs","body":"%s"}\n' $(seq 70)
    echo '{"type":"end"}'
  } >all
  expect 0 '70 messages' "$tool" import --append all
  expect 1 'line 23: queue jobs is full.*--from-line 23' "$tool" import --append all
  expect 0 'exported 1 queue and 90 messages' "$tool" export --output kept
  [ "$(sed -n 's/.*"body":"\([0-9]*\)".*/\1/p' kept | sort -n)" = "$({ seq 70; seq 20; } | sort -n)" ] ||
    fail "other messages were imported: $(cat kept)"
}

"$step"
