# The layer and confinement rules of docs/contributing/architecture.md, on the #include lines of every source
# file.
# Usage: awk -f check_layers.awk LIST FILE...; LIST names all files of the project, one per line.
# Prints one line per finding.

function layer_of(path) {
  if (path ~ /^include\/peerq\/base\//) return 0
  if (path ~ /^include\/peerq\/engine\//) return 1
  if (path ~ /^include\/peerq\/port\//) return 2
  if (path ~ /^include\/peerq\/transports\//) return 2
  if (path ~ /^lib\/(os|adapters)\//) return 3
  if (path ~ /^transports\//) return 3
  if (folder(path) in rank) return 4
  if (path ~ /^include\/peerq\/((asio|fmt|typed|peerq)\.hpp$|detail\/asio)/) return 6
  if (path ~ /^(include\/peerq|lib)\/testkit\//) return 6
  if (path ~ /^(include\/peerq\/http\.hpp$|lib\/http\/)/) return 6
  if (path ~ /^(include\/peerq\.h$|lib\/bindings\/)/) return 6
  if (path ~ /^include\/peerq\/(detail\/)?[^\/]*$/) return 5
  if (path ~ /^lib\/(api|bridge|consumer|repair)\//) return 5
  if (path ~ /^(tools|examples|benchmarks|tests)\//) return 6
  return -1
}

function finding(text) {
  print FILENAME ":" FNR ": " text
}

# "a/b/../c" -> "a/c"
function normal(path) {
  while (match(path, /[^\/]+\/\.\.\//)) path = substr(path, 1, RSTART - 1) substr(path, RSTART + RLENGTH)
  gsub(/\/\.\//, "/", path)
  return path
}

# The project's file that an include names, or "" for a foreign one.
function resolve(name, quoted, directory, candidate) {
  directory = FILENAME
  sub(/[^\/]*$/, "", directory)
  if (quoted) {
    candidate = normal(directory name)
    if (candidate in known) return candidate
  }
  if (("include/" name) in known) return "include/" name
  if (normal("lib/" name) in known) return normal("lib/" name)
  if (normal("tests/" name) in known) return normal("tests/" name)
  if (normal(name) in known) return normal(name)
  return ""
}

function own_include(target, source_layer, target_layer) {
  source_layer = layer_of(FILENAME)
  target_layer = layer_of(target)
  if (target_layer < 0) {
    finding("includes " target ", which is in no layer")
    return
  }
  if (FILENAME ~ /^include\// && target !~ /^include\//)
    finding("a public header includes the private " target)
  if (FILENAME ~ /^(tools|examples)\// && target !~ /^include\// && folder(target) != folder(FILENAME))
    finding("tools and examples use only what is public, not " target)
  if (FILENAME ~ /^lib\/http\// && target !~ /^(include\/|lib\/http\/|lib\/os\/(net\/)?[^\/]*$)/)
    finding("the HTTP module uses only what is public and lib/os, not " target)
  # The whole HTTP module calls OpenSSL, and must stop that at exit.
  if (target ~ /^lib\/os\/net\// && !(target == "lib/os/net/tls_exit.hpp" && FILENAME ~ /^lib\/http\//) &&
      FILENAME !~ /^(lib\/os\/net|lib\/http\/server|transports\/tcp|tests)\//)
    finding("only the TCP transport and the HTTP server may use " target)
  if (target_layer > source_layer)
    finding("layer " source_layer " includes " target " of layer " target_layer)
  if (target ~ /^lib\/os\// && FILENAME ~ /^(lib|transports)\//) return
  if (source_layer == 3 && target_layer == 3 && folder(target) != folder(FILENAME))
    finding("an adapter includes the other adapter " target)
  if (source_layer == 4 && target_layer == 3)
    finding("the node sees ports only, not the adapter " target)
  if (source_layer == 4 && target_layer == 4 && !may_use(folder(FILENAME), folder(target)))
    finding(folder(FILENAME) " must not depend on " target)
  if (source_layer == 5 && target_layer == 5 && !api_may_use(folder(FILENAME), target))
    finding(folder(FILENAME) " must not depend on " target)
}

# Within layer 5, nothing depends on the bridge, only the bridge on the consumer, and only a new replica's
# first entries come from repair.
function api_may_use(source, target) {
  if (folder(target) == source) return 1
  if (folder(target) == "lib/consumer") return source == "lib/bridge"
  if (folder(target) == "lib/repair") return source == "lib/api" && target == "lib/repair/new_epoch.hpp"
  return folder(target) != "lib/bridge"
}

# Within layer 4, a folder uses only those before it, and the client and server use only requests.
function may_use(source, target) {
  if (source == "lib/remote") return target == source || target == "lib/call"
  return rank[target] <= rank[source]
}

# The module of a file: the first two parts of its path, or three in a layer with several modules.
function folder(path, parts) {
  split(path, parts, "/")
  if (path ~ /^lib\/(adapters|node)\//) return parts[1] "/" parts[2] "/" parts[3]
  return parts[1] "/" parts[2]
}

function only_in(name, where) {
  if (FILENAME !~ where) finding("<" name "> does not belong here (docs/contributing/architecture.md)")
}

function http_may_include(name) {
  if (name ~ /^boost\/json/) return FILENAME ~ /^lib\/http\/sqs\/protocol\/[a-z_]*\.cpp$/
  if (name ~ /^boost\//) return FILENAME ~ /^lib\/http\/server\//
  if (name ~ /^nlohmann\//) return FILENAME == "lib/http/json.hpp"
  return name ~ /^openssl\//
}

function foreign_include(name) {
  if (name ~ /^peerq /) return # no header, but a message of platform.hpp
  if (layer_of(FILENAME) <= 2) {
    if (name ~ /[.\/]/) finding("layers 0 to 2 use the standard library only, not <" name ">")
    if (layer_of(FILENAME) == 1 && name ~ impure) finding("the engine is a pure function: no <" name ">")
    return
  }
  # Tests, benchmarks, examples and the demo may use what they test, compare with, or show.
  if (FILENAME ~ /^(tests|benchmarks|examples|tools\/demo)\//) return
  if (FILENAME ~ /^lib\/http\// && http_may_include(name)) return
  if (name ~ /^lmdb\.h$/) only_in(name, "^lib/adapters/storage/")
  else if (name ~ /^raft(\.h$|\/)/) only_in(name, "^lib/adapters/replication/")
  else if (name ~ /^(capnp|kj)\// || name ~ /\.capnp\.h$/) only_in(name, "^lib/adapters/wire/")
  else if (name ~ /^boost\//)
    only_in(name, "^(lib/os/net/|transports/tcp/|include/peerq/(detail/)?asio)")
  else if (name ~ /^(openssl\/|sodium)/)
    only_in(name, "^(lib/adapters/security/|tools/package/|(lib/os/net|transports/tcp)/[^/]*tls[^/]*$)")
  else if (name ~ /^prometheus\//) only_in(name, "^lib/http/monitoring/")
  else if (name ~ /^xxhash/) only_in(name, "^lib/os/checksum/")
  else if (name ~ /^utf8/) only_in(name, "^lib/os/text/")
  else if (name ~ /^fmt\//) only_in(name, "^((lib|transports)/.*\\.cpp$|tools/|include/peerq/fmt\\.hpp$)")
  else if (name ~ /^(CLI|nlohmann)\//) only_in(name, "^tools/")
  else if (name ~ /^(sqlite3|catch2|rapidcheck|benchmark)/) only_in(name, "^nowhere$")
}

BEGIN {
  count = split("call node/scheduler node/shard node/cluster node/catalog node/loop " \
                "remote node/routing node/placement", names, " ")
  for (i = 1; i <= count; ++i) rank["lib/" names[i]] = i
  impure = "^(thread|mutex|shared_mutex|condition_variable|future|atomic|stop_token|" \
           "semaphore|latch|barrier|random|" \
           "iostream|fstream|cstdio|filesystem|ctime|locale|clocale|unordered_map|unordered_set|cmath)$"
}

# The first file is the list.
NR == FNR { known[$0] = 1; next }

FNR == 1 && layer_of(FILENAME) < 0 { finding("is in no layer (docs/contributing/architecture.md)") }

/^[ \t]*#[ \t]*include[ \t]*[<"]/ {
  name = $0
  quoted = (name ~ /include[ \t]*"/)
  sub(/^[^<"]*[<"]/, "", name)
  sub(/[>"].*$/, "", name)
  target = resolve(name, quoted)
  if (target != "") own_include(target)
  else foreign_include(name)
  next
}

FILENAME ~ /^include\/peerq\/engine\// {
  line = $0
  sub(/\/\/.*$/, "", line)
  if (line ~ /(^|[^A-Za-z0-9_])(float|double|system_clock|steady_clock|std::hash)([^A-Za-z0-9_]|$)/)
    finding("the engine knows no floats, clocks or hashes of the standard library")
}
