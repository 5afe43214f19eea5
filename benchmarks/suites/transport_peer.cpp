#include "benchmarks/suites/transport_peer.hpp"

#include "benchmarks/baselines/cluster.hpp"
#include "benchmarks/baselines/ends.hpp"
#include "benchmarks/suites/cluster_members.hpp"
#include "benchmarks/suites/crowd.hpp"
#include "benchmarks/suites/module_ends.hpp"
#include "benchmarks/support/child.hpp"
#include "benchmarks/support/load.hpp"
#include "benchmarks/support/many_sends.hpp"
#include "benchmarks/support/session.hpp"
#include "peerq/client.hpp"

namespace peerq::bench {

namespace {

using Words = std::vector<std::string>;

/// The last three arguments.
Exchange exchange_in(const Words& words) {
  const std::size_t at = words.size() - 3;
  return {.frame_bytes = std::stoull(words.at(at)),
          .frames = std::stoull(words.at(at + 1)),
          .there_and_back = words.at(at + 2) == "there-and-back"};
}

/// module ADDRESS AUTHORITY EXCHANGE
Pace use_module(const Words& words) {
  const std::string& address = words.at(1);
  const auto transport =
      make_transport(address.substr(0, address.find(':')), {.authority_file = words.at(2)});
  return exchange_over(*transport, address, exchange_in(words));
}

/// socket ADDRESS EXCHANGE, ring ADDRESS EXCHANGE
Pace use_bare(const Words& words) {
  const auto end = words.front() == "ring" ? dial_ring(words.at(1)) : dial_socket(words.at(1));
  return begin_exchange(*end, exchange_in(words));
}

/// client ADDRESS LOAD MESSAGES: an eighth of them goes ahead, so that a new process is not what is measured.
Pace use_client(const Words& words) {
  Client client = Client::connect({words.at(1)}).value();
  const Queue queue = client.open_queue("bench").value();
  const std::uint64_t messages = std::stoull(words.at(3));
  put_load(words.at(2), queue, messages / 8);
  const Pace pace = put_load(words.at(2), queue, messages);
  client.close().value();
  return pace;
}

}  // namespace

int run_peer(const Words& arguments) {
  const std::string part = arguments.empty() ? "" : arguments.front();
  if (part == "crowd") return run_crowd(arguments.at(1), std::stoull(arguments.at(2)));
  if (part == "member") return run_cluster_member({arguments.begin() + 1, arguments.end()});
  if (part == "bare-follower") return run_bare_follower({arguments.begin() + 1, arguments.end()});
  Pace pace;
  if (part == "module") {
    pace = use_module(arguments);
  } else if (part == "socket" || part == "ring") {
    pace = use_bare(arguments);
  } else if (part == "client") {
    pace = use_client(arguments);
  } else {
    return 2;
  }
  say("per_s", pace.per_s);
  say("p50_us", pace.p50_us);
  say("p99_us", pace.p99_us);
  return 0;
}

Pace run_in_peer(Words arguments) {
  arguments.insert(arguments.begin(), "peer");
  const Figures figures = run_for_figures(self_with(std::move(arguments)));
  return {
      .per_s = need(figures, "per_s"), .p50_us = need(figures, "p50_us"), .p99_us = need(figures, "p99_us")};
}

Words words_of(const Exchange& exchange) {
  return {std::to_string(exchange.frame_bytes), std::to_string(exchange.frames),
          exchange.there_and_back ? "there-and-back" : "one-way"};
}

Pace put_load(const std::string& load, const Queue& queue, std::uint64_t messages) {
  if (load == lifecycle_load) {
    return {.per_s = lifecycle_rate(queue, {.messages = messages,
                                            .body_bytes = 1024,
                                            .batch = 32,
                                            .producers = 2,
                                            .consumers = 2,
                                            .outstanding = 8})};
  }
  Latencies latencies(messages);
  ManySends sends{.messages = messages};
  if (load == single_sends_load) sends.threads = sends.outstanding = 1;
  const double per_s = send_many(queue, sends, latencies);
  return {.per_s = per_s, .p50_us = latencies.percentile_us(50), .p99_us = latencies.percentile_us(99)};
}

}  // namespace peerq::bench
