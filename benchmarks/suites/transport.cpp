// The transport suite: each transport module against a minimal connection, and clients in another process
// against the same load inside the server's process.

#include <fmt/format.h>

#include <algorithm>
#include <cstring>
#include <functional>
#include <future>
#include <iterator>
#include <optional>

#include "benchmarks/baselines/ends.hpp"
#include "benchmarks/suites/crowd.hpp"
#include "benchmarks/suites/module_ends.hpp"
#include "benchmarks/suites/transport_peer.hpp"
#include "benchmarks/support/open_queue.hpp"
#include "benchmarks/support/scratch.hpp"
#include "benchmarks/support/session.hpp"
#include "peerq/port/framing.hpp"
#include "peerq/server.hpp"
#include "support/certificates.hpp"

namespace peerq::bench {

namespace {

/// A module and what the table calls its floors.
struct Module {
  std::string scheme;
  std::string round_trip_floor;
  std::string one_way_floor;
  double round_trip_target = 0;
};

/// One side of a comparison: this process answers, another one begins; for inproc another thread.
using Side = std::function<Pace(const Exchange&)>;

struct Comparison {
  Exchange exchange = {};
  Side module = {};
  Side floor = {};
  /// A figure that is not judged, measured once a round; no name: none.
  std::string beside_name = {};
  std::function<double()> beside = {};
};

/// Where the modules listen, and the certificates of tls.
class ModulePlace {
 public:
  ModulePlace(const Session& session, const std::string& scheme)
      : folder_(session.settings().data, "transport") {
    if (scheme == "inproc") address_ = "inproc://bench";
    if (scheme == "shm") address_ = "shm://" + (folder_ / "socket").string();
    if (scheme != "tls") return;
    const test::Authority authority(folder_.path().string(), "authority");
    const auto files = authority.issue("server");
    tls_ = {.certificate_file = files.certificate, .key_file = files.key, .authority_file = authority.file()};
    address_ = "tls://127.0.0.1:0";
  }

  const std::string& address() const noexcept { return address_; }
  const TlsOptions& tls() const noexcept { return tls_; }

 private:
  ScratchFolder folder_;
  std::string address_ = "tcp://127.0.0.1:0";
  TlsOptions tls_;
};

/// The floor's threads are new in each round, and so are the module's.
Pace through_module(const std::string& scheme, const ModulePlace& place, const Exchange& exchange) {
  const auto transport = make_transport(scheme, place.tls());
  const auto listener = listen_for(*transport, place.address(), exchange);
  if (scheme == "inproc") return exchange_over(*transport, listener->address(), exchange);
  std::vector<std::string> words{"module", listener->address(), place.tls().authority_file};
  std::ranges::copy(words_of(exchange), std::back_inserter(words));
  return run_in_peer(words);
}

Side side_of_module(const std::string& scheme, const ModulePlace& place) {
  return [scheme, &place](const Exchange& exchange) { return through_module(scheme, place, exchange); };
}

Pace between_bare_threads(const Exchange& exchange) {
  const auto ends = make_bare_pair();
  auto answering = std::async(std::launch::async, [&] { answer_exchange(*ends.second, exchange); });
  const Pace pace = begin_exchange(*ends.first, exchange);
  answering.get();
  return pace;
}

/// `kind` is the peer's word for what it dials. Each frame has a head as in the modules' streams.
Pace between_bare_processes(const std::string& kind, BareListener& listener, Exchange exchange) {
  exchange.frame_bytes += port::frame_head_size;
  auto answering = std::async(std::launch::async, [&] { answer_exchange(*listener.accept(), exchange); });
  std::vector<std::string> words{kind, listener.address()};
  std::ranges::copy(words_of(exchange), std::back_inserter(words));
  const Pace pace = run_in_peer(words);
  answering.get();
  return pace;
}

Side side_of_ring(std::chrono::microseconds patience) {
  return [=](const Exchange& exchange) {
    return between_bare_processes("ring", *listen_with_ring(patience), exchange);
  };
}

/// As long as the module shm looks again before it sleeps.
constexpr std::chrono::microseconds ring_patience{20};

Side side_of_floor(const std::string& scheme, const ModulePlace& place, bool there_and_back) {
  if (scheme == "inproc") return between_bare_threads;
  if (scheme == "shm") return side_of_ring(there_and_back ? std::chrono::microseconds(0) : ring_patience);
  const BareCertificate certificate{place.tls().certificate_file, place.tls().key_file};
  return [=](const Exchange& exchange) {
    return between_bare_processes("socket", *listen_with_socket(certificate), exchange);
  };
}

/// Frames per second that are copied to the places of a mebibyte in turn, and nothing else.
double copied_per_s(std::size_t frame_bytes) {
  constexpr std::size_t room_bytes = 1024 * 1024;
  const SharedBytes frame = make_frame(frame_bytes);
  std::vector<std::byte> room(room_bytes);
  const std::size_t frames = 256 * room_bytes / frame_bytes;
  const auto begin = Clock::now();
  for (std::size_t i = 0; i < frames; ++i) {
    std::byte* const to = room.data() + i * frame_bytes % room_bytes;
    std::memcpy(to, frame.bytes().data(), frame_bytes);
    asm volatile("" : : "r"(to) : "memory");  // the copy counts as used
  }
  return static_cast<double>(frames) / seconds_since(begin);
}

/// As many frames as keep a side busy for so long as a round gives it, judged by a first go.
Exchange sized(const Settings& settings, Exchange exchange, const Side& side) {
  constexpr std::uint64_t first_bytes = 16 * 1024 * 1024;
  exchange.frames = exchange.there_and_back ? 500 : first_bytes / exchange.frame_bytes;
  const double wanted = side(exchange).per_s * (settings.quick ? 0.15 : 1);
  exchange.frames = std::max(exchange.frames, static_cast<std::uint64_t>(wanted));
  return exchange;
}

void compare(Session& session, const Case& of, const Comparison& sides) {
  const auto& settings = session.settings();
  const bool is_latency = sides.exchange.there_and_back;
  const Exchange ours = sized(settings, sides.exchange, sides.module);
  const Exchange bare = sized(settings, sides.exchange, sides.floor);
  Rounds rounds(is_latency ? Kind::latency : Kind::rate);
  std::vector<double> p99_us;
  std::vector<double> beside;
  for (std::size_t round = 0; round < settings.rounds(); ++round) {
    const Pace value = sides.module(ours);
    const Pace floor = sides.floor(bare);
    rounds.add(is_latency ? value.p50_us : value.per_s, is_latency ? floor.p50_us : floor.per_s);
    p99_us.push_back(value.p99_us);
    if (sides.beside) beside.push_back(sides.beside());
  }
  std::vector<std::pair<std::string, double>> figures;
  if (is_latency) figures = {{"p50_us", rounds.value()}, {"p99_us", median(p99_us)}};
  if (sides.beside) figures.emplace_back(sides.beside_name, median(beside));
  session.report(of, rounds, figures);
}

/// The median latency with one frame in flight. The floor has one thread at each end; see baselines/ends.hpp.
/// The floor of shm sleeps at once, and is also reported when it first spins for `ring_patience`. Scheduling
/// matters: a round trip between two sleeping threads takes about 12 us on one processor and 70 us on two.
void run_round_trip(Session& session, const Module& module) {
  const Case of{.suite = "transport",
                .name = "round-trip/1KiB/" + module.scheme,
                .unit = "us (p50)",
                .floor = module.round_trip_floor,
                .target = module.round_trip_target};
  if (!session.begins(of.name)) return;
  const ModulePlace place(session, module.scheme);
  Comparison sides{.exchange = {.frame_bytes = 1024, .there_and_back = true},
                   .module = side_of_module(module.scheme, place),
                   .floor = side_of_floor(module.scheme, place, true)};
  if (module.scheme == "shm") {
    const Side looking = side_of_ring(ring_patience);
    const Exchange exchange = sized(session.settings(), sides.exchange, looking);
    sides.beside_name = "bare_ring_that_looks_p50_us";
    sides.beside = [=] { return looking(exchange).p50_us; };
  }
  compare(session, of, sides);
}

/// A stream of frames with one reply at the end. For inproc and shm, a plain `memcpy` is also reported.
void run_one_way(Session& session, const Module& module, std::size_t frame_bytes) {
  const Case of{.suite = "transport",
                .name = fmt::format("one-way/{}KiB/{}", frame_bytes / 1024, module.scheme),
                .unit = "frames/s",
                .floor = module.one_way_floor,
                .target = 0.7};
  if (!session.begins(of.name)) return;
  const ModulePlace place(session, module.scheme);
  Comparison sides{.exchange = {.frame_bytes = frame_bytes},
                   .module = side_of_module(module.scheme, place),
                   .floor = side_of_floor(module.scheme, place, false)};
  if (module.scheme == "inproc" || module.scheme == "shm") {
    sides.beside_name = "memcpy_per_s";
    sides.beside = [=] { return copied_per_s(frame_bytes); };
  }
  compare(session, of, sides);
}

/// A durable load of the local suite from another process, against the same load on the same queue in the
/// server's process.
void run_clients(Session& session, const std::string& load, const std::string& scheme, double target) {
  const Case of{.suite = "transport",
                .name = fmt::format("client/{}/{}", load, scheme),
                .unit = "messages/s",
                .floor = "the same in the serving process",
                .target = target};
  if (!session.begins(of.name)) return;
  const auto& settings = session.settings();
  const OpenQueue open({.parent = settings.data, .name = "served"});
  const ModulePlace place(session, scheme);
  // Without logins: over shm the kernel says who it is, and TCP is to cost no more.
  const Server server = Server::start(open.node(), {place.address()}, {.insecure = true}).value();
  constexpr std::uint64_t first = 3'200;
  const double wanted = put_load(load, open.queue(), first).per_s * (settings.quick ? 0.2 : 1);
  const std::uint64_t messages = std::max(first, static_cast<std::uint64_t>(wanted) / 256 * 256);
  Rounds rounds(Kind::rate);
  std::vector<double> p50_us;
  std::vector<double> p99_us;
  for (std::size_t round = 0; round < settings.rounds(); ++round) {
    const Pace value = run_in_peer({"client", server.addresses().front(), load, std::to_string(messages)});
    rounds.add(value.per_s, put_load(load, open.queue(), messages).per_s);
    p50_us.push_back(value.p50_us);
    p99_us.push_back(value.p99_us);
  }
  if (load == lifecycle_load) return session.report(of, rounds);
  session.report(of, rounds, {{"p50_us", median(p50_us)}, {"p99_us", median(p99_us)}});
}

/// The p99 of single sends to a `memory` queue while 10,000 logged-in connections each send a byte per
/// second. There are fewer if descriptors are limited.
void run_beside_crowd(Session& session) {
  const Case of{.suite = "transport",
                .name = std::string("client/") + single_sends_load + "/tcp/beside-10k-that-drip",
                .unit = "us (p99)",
                .floor = "the same without them",
                .target = 0.5};
  if (!session.begins(of.name)) return;
  const auto& settings = session.settings();
  const std::size_t crowd_size = crowd_within_limits(10'000);
  const OpenQueue open({.parent = settings.data, .name = "crowded", .durability = Durability::memory});
  const Server server = Server::start(open.node(), {"tcp://127.0.0.1:0"}, {.insecure = true}).value();
  const auto send = [&](std::size_t messages) {
    return run_in_peer({"client", server.addresses().front(), single_sends_load, std::to_string(messages)});
  };
  const std::size_t messages = settings.count_for(send(1'000).per_s, 8, 4'000);
  std::optional<Crowd> crowd;
  const auto send_beside = [&] {
    if (!crowd) crowd.emplace(server, crowd_size);
    return send(messages);
  };
  const auto send_alone = [&] {
    crowd.reset();
    return send(messages);
  };
  Rounds rounds(Kind::latency);
  std::vector<double> p50_us;
  std::vector<double> floor_p50_us;
  for (std::size_t round = 0; round < settings.rounds(); ++round) {
    // A crowd takes seconds to come: it stays for the next round.
    const bool is_crowded = crowd.has_value();
    const Pace first = is_crowded ? send_beside() : send_alone();
    const Pace second = is_crowded ? send_alone() : send_beside();
    const Pace& value = is_crowded ? first : second;
    const Pace& floor = is_crowded ? second : first;
    rounds.add(value.p99_us, floor.p99_us);
    p50_us.push_back(value.p50_us);
    floor_p50_us.push_back(floor.p50_us);
  }
  session.report(of, rounds,
                 {{"p50_us", median(p50_us)},
                  {"floor_p50_us", median(floor_p50_us)},
                  {"sockets", static_cast<double>(crowd_size)}});
}

}  // namespace

void run_transport_suite(Session& session) {
  const Module modules[] = {{"inproc", "mutex+condition-variable", "mutex+condition-variable+vector", 0.7},
                            {"shm", "bare-ring+eventfd", "bare-ring", 0.7},
                            {"tcp", "bare-sockets", "bare-sockets/gathered", 0.6},
                            {"tls", "openssl+bare-sockets", "openssl+bare-sockets/gathered", 0.6}};
  for (const Module& module : modules) run_round_trip(session, module);
  for (const std::size_t frame_bytes : {1024, 64 * 1024}) {
    for (const Module& module : modules) run_one_way(session, module, frame_bytes);
  }
  for (const char* const load : {sends_load, lifecycle_load}) {
    run_clients(session, load, "shm", 0.6);
    run_clients(session, load, "tcp", 0.4);
  }
  run_beside_crowd(session);
  session.finish_suite();
}

}  // namespace peerq::bench
