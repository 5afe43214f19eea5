// peerq_bench: measures the suites against their baselines, which the output calls floors. See README.md.
// Exit status: 0 measured, whatever the results; 1 could not measure; 2 wrong usage.

#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <cstdlib>

#include "benchmarks/everyday/cases.hpp"
#include "benchmarks/first/cases.hpp"
#include "benchmarks/http/served_queue.hpp"
#include "benchmarks/peers/forwarder.hpp"
#include "benchmarks/peers/peerq_contender.hpp"
#include "benchmarks/scale/cases.hpp"
#include "benchmarks/suites/backlog_child.hpp"
#include "benchmarks/suites/transport_peer.hpp"
#include "benchmarks/support/machine.hpp"
#include "benchmarks/support/session.hpp"
#include "benchmarks/workers/cases.hpp"

namespace {

using namespace peerq::bench;

struct Suite {
  const char* name;
  void (*run)(Session& session);
  /// False for the suites that need other systems' servers or take very long.
  bool is_in_all = true;
};

constexpr Suite suites[] = {{"engine", run_engine_suite},
                            {"local", run_local_suite},
                            {"backlog", run_backlog_suite},
                            {"transport", run_transport_suite},
                            {"cluster", run_cluster_suite},
                            {"embed", run_embed_suite},
                            {"http", run_http_suite},
                            {"peers", run_peers_suite, false},
                            {"everyday", everyday::run_everyday_suite, false},
                            {"first", first::run_first_suite, false},
                            {"workers", workers::run_workers_suite, false},
                            {"features", run_features_suite, false},
                            {"links", run_links_suite, false},
                            {"catalog", run_catalog_suite, false},
                            {"topics", run_topics_suite, false},
                            {"bridge", peers::run_bridge_suite, false},
                            {"flash", run_flash_suite, false},
                            {"scale", scale::run_scale_suite, false},
                            {"idle", run_idle_suite, false}};

std::filesystem::path data_folder() {
  const char* chosen = std::getenv("PEERQ_BENCH_DIR");  // NOLINT(concurrency-mt-unsafe): one thread yet
  return chosen != nullptr ? chosen : PEERQ_BINARY_DIR "/bench-data";
}

int run_suites(const std::string& chosen, const Settings& settings) {
  Session session(settings);
  if (in_memory(settings.data)) {
    fmt::print(stderr, "bench: {} is in memory, where syncing costs nothing: the durable cases mean little\n",
               settings.data.string());
  }
  for (const Suite& suite : suites) {
    if (chosen == suite.name || (chosen == "all" && suite.is_in_all)) suite.run(session);
  }
  return 0;
}

int run(int count, char** words) {
  if (count > 1 && std::string_view(words[1]) == "child") return run_child({words + 2, words + count});
  if (count > 1 && std::string_view(words[1]) == "peer") return run_peer({words + 2, words + count});
  if (count > 1 && std::string_view(words[1]) == "http-server") return run_http_server();
  if (count > 1 && std::string_view(words[1]) == "serve") {
    return peers::run_peerq_server({words + 2, words + count});
  }
  if (count > 1 && std::string_view(words[1]) == "scale-peer") {
    return scale::run_scale_peer({words + 2, words + count});
  }
  if (count > 1 && std::string_view(words[1]) == "simulated-case") {
    return first::run_simulated_case({words + 2, words + count});
  }
  if (count > 1 && std::string_view(words[1]) == "workers-case") {
    return workers::run_delayed_case({words + 2, words + count});
  }
  CLI::App app("Measures peerq against floors: lower bounds built from the same parts.", "peerq_bench");
  std::string chosen;
  Settings settings;
  app.add_option("SUITE", chosen,
                 "engine, local, backlog, transport, cluster, embed, http, peers, everyday, first, scale, "
                 "workers, features, catalog, idle, topics, bridge, flash, links or all (those before peers)")
      ->required()
      ->check(CLI::IsMember({"engine", "local",    "backlog", "transport", "cluster",  "embed", "http",
                             "peers",  "everyday", "first",   "scale",     "catalog",  "idle",  "topics",
                             "bridge", "flash",    "links",   "workers",   "features", "all"}));
  app.add_flag("--quick", settings.quick,
               "within 60 s a suite, backlog, cluster, peers, everyday, first, scale, "
               "catalog, idle, topics, bridge, flash and links some minutes");
  app.add_option("--json", settings.json_file, "write a JSON line per case to this file");
  app.add_option(
      "--only", settings.only,
      "only the cases whose names contain this; ^ and $ match the ends, and | separates alternatives");
  app.add_flag("--markdown", settings.markdown, "print Markdown tables with the machine's facts");
  try {
    app.parse(count, words);
  } catch (const CLI::ParseError& error) {
    return app.exit(error) == 0 ? 0 : 2;
  }
  settings.data = data_folder();
  settings.servers = std::filesystem::path(PEERQ_BINARY_DIR).parent_path() / "servers" / "bin";
  return run_suites(chosen, settings);
}

}  // namespace

int main(int count, char** words) {
  try {
    return run(count, words);
  } catch (const std::exception& error) {
    fmt::print(stderr, "peerq_bench: could not measure: {}\n", error.what());
    return 1;
  }
}
