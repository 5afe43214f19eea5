#include "remote/peer/bootstrap.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <atomic>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>

#include "remote/peer/joining.hpp"
#include "remote/peer/peer_certificate.hpp"
#include "remote/transport_for.hpp"

namespace peerq::remote {

namespace {

constexpr auto query_timeout = std::chrono::seconds(2);
/// Between two rounds of questions.
constexpr auto round_pause = std::chrono::milliseconds(100);
/// Twice the longest pause between two calls of a peer that finds nobody listening (peer_link.cpp).
constexpr auto sole_member_pause = std::chrono::seconds(2);

/// What the others said in one round.
struct RoundResults {
  RoundResults(std::size_t asked, std::size_t founders)
      : open(asked), results(founders, Error(errc::timeout, "no response")) {}

  std::mutex mutex;
  std::size_t open;
  std::vector<Result<port::Founding>> results;
  /// Raised when nobody is left to answer.
  std::atomic<std::uint32_t> complete{0};
};

/// One connection to another founder, from its dial to its answer.
class StatusQuery final : public port::ConnectionHandler {
 public:
  StatusQuery(const BootstrapConfig& config, PeerId to, std::shared_ptr<RoundResults> round_results,
              std::size_t place)
      : config_(without_transports(config)),
        to_(to),
        round_(std::move(round_results)),
        place_(place),
        decoder_(config.protocol->make_decoder()) {
    handshake_.hello.cluster = config.self->rules().cluster;
    config.entropy->fill(handshake_.hello.nonce);
  }

  static std::shared_ptr<port::Connection> query_all(const std::shared_ptr<StatusQuery>& question,
                                                     port::Transport& transport, const std::string& address) {
    const std::lock_guard lock(question->mutex_);
    question->connection_ = transport.dial(address, {.timeout = query_timeout}, question);
    return question->connection_;
  }

  void on_open() override { say(handshake_.hello); }
  void on_frame(SharedBytes frame) override {
    auto decoded = decoder_->decode_from_peer(std::move(frame));
    Error error = decoded ? std::visit([this](auto& message) { return take(message); }, *decoded->message)
                          : std::move(decoded).error();
    if (error.code != errc::ok) answer(std::move(error));
  }
  void on_end(const Error& why) override { answer(why); }

 private:
  /// A transport's thread may be the last to hold this, and no transport can end there.
  static BootstrapConfig without_transports(BootstrapConfig config) {
    config.transports.clear();
    return config;
  }
  std::shared_ptr<port::Connection> connection() {
    const std::lock_guard lock(mutex_);
    return connection_;
  }
  void say(const port::ProtocolMessage& message) {
    (void)connection()->send(config_.protocol->encode(message));
  }

  Error take(port::Greeting& greeting) {
    if (Error error = check_version(greeting); error.code != errc::ok) return error;
    handshake_.greeting = greeting;
    auto login = config_.self->authenticator().login(handshake_, connection()->peer(), to_);
    if (!login) return std::move(login).error();
    connection()->allow_frames(bootstrap_bytes_max);
    say(std::move(*login));
    return {};
  }
  Error take(port::Welcome& welcome) {
    Error error = config_.self->authenticator().check(handshake_, connection()->peer(), welcome);
    is_welcome_ = error.code == errc::ok;
    if (is_welcome_) say(port::Founding{.peer = config_.self->status().peer});
    return error;
  }
  Error take(port::Founding& founding) {
    if (!is_welcome_) return {errc::frame_invalid, "received a response before the login was accepted"};
    if (Error error = check_certified_id(connection()->peer(), founding.peer); error.code != errc::ok)
      return error;
    answer(std::move(founding));
    connection()->close();
    return {};
  }
  Error take(port::Refusal& refusal) { return std::move(refusal.error); }
  template <class Other>
  Error take(Other&) {
    return {errc::frame_invalid, "received a frame of an unexpected type"};
  }

  /// The first counts.
  void answer(Result<port::Founding> results) {
    if (std::exchange(has_answered_, true)) return;
    const std::lock_guard lock(round_->mutex);
    round_->results[place_] = std::move(results);
    if (--round_->open != 0) return;
    round_->complete.store(1, std::memory_order_release);
    config_.executor->wake(round_->complete);
  }

  const BootstrapConfig config_;
  const PeerId to_;
  const std::shared_ptr<RoundResults> round_;
  const std::size_t place_;
  const std::unique_ptr<port::FrameDecoder> decoder_;
  Handshake handshake_;
  bool is_welcome_ = false;
  bool has_answered_ = false;
  std::mutex mutex_;
  std::shared_ptr<port::Connection> connection_;
};

constexpr std::string_view rejected_at_bootstrap =
    "rejected this peer: it has a different list of peers or a different key, or belongs to another cluster";
constexpr std::string_view rejected_at_join =
    "rejected this peer: its address has not been added to the cluster, or the keys differ";

std::string describe_failure(const port::Server& member, const Error& error, std::string_view rejection) {
  const bool is_rejection = error.code == errc::peer_rejected && error.detail.empty();
  return fmt::format("{} ({})", member.address, is_rejection ? std::string(rejection) : error.text());
}

bool are_distinct(std::vector<port::Server> members) {
  const auto less = [](const auto& a, const auto& b) { return a.id < b.id; };
  const auto equal = [](const auto& a, const auto& b) { return a.id == b.id; };
  std::sort(members.begin(), members.end(), less);
  return std::adjacent_find(members.begin(), members.end(), equal) == members.end();
}

/// Rounds of questions, until one of them tells how the cluster begins.
class ClusterDiscovery {
 public:
  explicit ClusterDiscovery(const BootstrapConfig& config)
      : config_(config),
        self_(config.self->status().peer),
        place_(config.self->rules().self),
        listed_(config.self->authenticator().known().committed().servers) {}

  /// Nothing: it is not known yet, see `missing`.
  std::optional<Result<port::Founding>> bootstrap_round() {
    missing_.clear();
    auto members = listed_;
    own(members).id = self_;
    const auto results = query_all();
    for (std::size_t i = 0; i < listed_.size(); ++i) {
      if (listed_[i].id == place_) continue;
      if (!results[i]) {
        missing_.append(missing_.empty() ? "" : "; ")
            .append(describe_failure(listed_[i], results[i].error(), rejected_at_bootstrap));
      } else if (results[i]->identity) {
        return adopt(listed_[i], *results[i]);
      } else {
        members[i].id = results[i]->peer;
      }
    }
    if (!missing_.empty()) return std::nullopt;
    if (!are_distinct(members))
      return Error(errc::invalid_argument,
                   "two initial members have the same peer id because one data directory is a "
                   "copy of the other; start one of them with an empty directory");
    if (&own(listed_) == &listed_.front()) return create_cluster(std::move(members));
    missing_ = listed_.front().address + " (has not formed the cluster yet)";
    return std::nullopt;
  }
  /// Of a newcomer, which is none of them: any of them can let it in.
  std::optional<Result<port::Founding>> join_round() {
    missing_.clear();
    auto results = query_all();
    for (std::size_t i = 0; i < listed_.size(); ++i) {
      if (results[i] && results[i]->identity) return std::move(results[i]);
      const Error why = results[i] ? Error(errc::frame_invalid, "its response does not identify a cluster")
                                   : results[i].error();
      missing_.append(missing_.empty() ? "" : "; ")
          .append(describe_failure(listed_[i], why, rejected_at_join));
    }
    return std::nullopt;
  }
  const std::string& missing() const noexcept { return missing_; }

 private:
  port::Server& own(std::vector<port::Server>& founders) const {
    const auto is_own = [this](const port::Server& member) { return member.id == place_; };
    return *std::find_if(founders.begin(), founders.end(), is_own);
  }

  /// All at once; of this one itself nothing is heard.
  std::vector<Result<port::Founding>> query_all() const {
    const auto is_other = [this](const port::Server& member) { return member.id != place_; };
    const auto others = std::count_if(listed_.begin(), listed_.end(), is_other);
    const auto round_results =
        std::make_shared<RoundResults>(static_cast<std::size_t>(others), listed_.size());
    std::vector<std::shared_ptr<port::Connection>> connections;
    for (std::size_t i = 0; i < listed_.size(); ++i) {
      if (listed_[i].id == place_) continue;
      const std::string& address = listed_[i].address;
      const auto question = std::make_shared<StatusQuery>(config_, listed_[i].id, round_results, i);
      connections.push_back(
          StatusQuery::query_all(question, *transport_for(config_.transports, address), address));
    }
    const SteadyTime until = config_.clock->steady() + query_timeout;
    while (round_results->complete.load(std::memory_order_acquire) == 0 && !connections.empty() &&
           config_.clock->steady() < until)
      config_.executor->wait(round_results->complete, 0, until);
    for (const auto& connection : connections) connection->cancel();
    const std::lock_guard lock(round_results->mutex);
    return round_results->results;
  }

  Result<port::Founding> adopt(const port::Server& from, const port::Founding& theirs) {
    const port::Server wanted{self_, own(listed_).address, port::ServerRole::voter};
    const auto& members = theirs.members;
    if (std::find(members.begin(), members.end(), wanted) != members.end()) return theirs;
    return Error(errc::peer_rejected,
                 fmt::format("{} belongs to a cluster that was formed without this directory; a peer that "
                             "lost its data must join as a new one: run `peerq cluster replace` on the "
                             "cluster, and remove this peer's own address from its list of peers",
                             from.address));
  }

  port::Founding create_cluster(std::vector<port::Server> members) const {
    return {.peer = self_, .identity = port::new_identity(*config_.entropy), .members = std::move(members)};
  }

  const BootstrapConfig& config_;
  const PeerId self_;
  const PeerId place_;
  std::vector<port::Server> listed_;
  std::string missing_;
};

void pause_until(const BootstrapConfig& config, SteadyTime end) {
  std::atomic<std::uint32_t> nothing{0};
  while (config.clock->steady() < end) config.executor->wait(nothing, 0, end);
}

/// Rounds of questions until one of them is the last.
template <class Round>
Result<port::Founding> repeat(const BootstrapConfig& config, SteadyTime deadline, Round round) {
  for (;;) {
    if (auto found = round()) return std::move(*found);
    const SteadyTime now = config.clock->steady();
    if (now >= deadline) return errc::timeout;
    pause_until(config, std::min(deadline, now + round_pause));
  }
}

/// Who begins a cluster alone has nobody to ask whether it has done so before, and lost its directory since.
/// But the peers that were added then keep calling, if they run: a precaution, and no proof (D81).
Error check_for_former_peers(const BootstrapConfig& config) {
  pause_until(config, config.clock->steady() + sole_member_pause);
  if (!config.self->was_contacted()) return {};
  return {errc::peer_rejected,
          "refusing to start a new cluster: members of an existing one are connecting to this "
          "address. If this peer lost its data, run `peerq cluster replace` on that cluster "
          "and list the other members in peers instead of this address. Otherwise stop those "
          "members, or give all initial members the same list of peers"};
}

}  // namespace

Result<port::Founding> bootstrap_cluster(const BootstrapConfig& config, SteadyTime deadline) {
  if (config.self->is_alone()) {
    if (Error error = check_for_former_peers(config); error.code != errc::ok) return error;
  }
  ClusterDiscovery discovery(config);
  auto found = repeat(config, deadline, [&] { return discovery.bootstrap_round(); });
  if (found || found.error().code != errc::timeout) return found;
  return Error(errc::timeout, "the cluster is not formed yet; missing: " + discovery.missing());
}

Result<port::Founding> join_cluster(const BootstrapConfig& config, SteadyTime deadline) {
  ClusterDiscovery discovery(config);
  auto found = repeat(config, deadline, [&] { return discovery.join_round(); });
  if (found || found.error().code != errc::timeout) return found;
  return Error(errc::timeout, "cannot join the cluster: " + discovery.missing());
}

}  // namespace peerq::remote
