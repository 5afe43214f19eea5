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

constexpr auto question_time = std::chrono::seconds(2);
/// Between two rounds of questions.
constexpr auto round_pause = std::chrono::milliseconds(100);
/// Twice the longest pause between two calls of a peer that finds nobody listening (peer_link.cpp).
constexpr auto lone_founder_pause = std::chrono::seconds(2);

/// What the others said in one round.
struct FounderAnswers {
  FounderAnswers(std::size_t asked, std::size_t founders)
      : open(asked), said(founders, Error(errc::timeout, "no response")) {}

  std::mutex mutex;
  std::size_t open;
  std::vector<Result<port::Founding>> said;
  /// Raised when nobody is left to answer.
  std::atomic<std::uint32_t> complete{0};
};

/// One connection to another founder, from its dial to its answer.
class FounderQuestion final : public port::ConnectionHandler {
 public:
  FounderQuestion(const FoundingParts& parts, PeerId to, std::shared_ptr<FounderAnswers> answers,
                  std::size_t place)
      : parts_(without_transports(parts)),
        to_(to),
        answers_(std::move(answers)),
        place_(place),
        decoder_(parts.protocol->make_decoder()) {
    handshake_.hello.cluster = parts.founders->rules().cluster;
    parts.entropy->fill(handshake_.hello.nonce);
  }

  static std::shared_ptr<port::Connection> ask(const std::shared_ptr<FounderQuestion>& question,
                                               port::Transport& transport, const std::string& address) {
    const std::lock_guard lock(question->mutex_);
    question->connection_ = transport.dial(address, {.timeout = question_time}, question);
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
  static FoundingParts without_transports(FoundingParts parts) {
    parts.transports.clear();
    return parts;
  }
  std::shared_ptr<port::Connection> connection() {
    const std::lock_guard lock(mutex_);
    return connection_;
  }
  void say(const port::ProtocolMessage& message) {
    (void)connection()->send(parts_.protocol->encode(message));
  }

  Error take(port::Greeting& greeting) {
    if (Error error = check_version(greeting); error.code != errc::ok) return error;
    handshake_.greeting = greeting;
    auto login = parts_.founders->authenticator().login(handshake_, connection()->peer(), to_);
    if (!login) return std::move(login).error();
    connection()->allow_frames(founding_bytes_max);
    say(std::move(*login));
    return {};
  }
  Error take(port::Welcome& welcome) {
    Error error = parts_.founders->authenticator().check(handshake_, connection()->peer(), welcome);
    is_welcome_ = error.code == errc::ok;
    if (is_welcome_) say(port::Founding{.peer = parts_.founders->answer().peer});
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
  void answer(Result<port::Founding> said) {
    if (std::exchange(has_answered_, true)) return;
    const std::lock_guard lock(answers_->mutex);
    answers_->said[place_] = std::move(said);
    if (--answers_->open != 0) return;
    answers_->complete.store(1, std::memory_order_release);
    parts_.executor->wake(answers_->complete);
  }

  const FoundingParts parts_;
  const PeerId to_;
  const std::shared_ptr<FounderAnswers> answers_;
  const std::size_t place_;
  const std::unique_ptr<port::FrameDecoder> decoder_;
  Handshake handshake_;
  bool is_welcome_ = false;
  bool has_answered_ = false;
  std::mutex mutex_;
  std::shared_ptr<port::Connection> connection_;
};

constexpr std::string_view stranger_to_founders =
    "rejected this peer: it has a different list of peers or a different key, or belongs to another cluster";
constexpr std::string_view stranger_to_peers =
    "rejected this peer: its address has not been added to the cluster, or the keys differ";

std::string named(const port::Server& founder, const Error& error, std::string_view stranger) {
  const bool is_stranger = error.code == errc::peer_rejected && error.detail.empty();
  return fmt::format("{} ({})", founder.address, is_stranger ? std::string(stranger) : error.text());
}

bool are_distinct(std::vector<port::Server> members) {
  const auto less = [](const auto& a, const auto& b) { return a.id < b.id; };
  const auto equal = [](const auto& a, const auto& b) { return a.id == b.id; };
  std::sort(members.begin(), members.end(), less);
  return std::adjacent_find(members.begin(), members.end(), equal) == members.end();
}

/// Rounds of questions, until one of them tells how the cluster begins.
class Search {
 public:
  explicit Search(const FoundingParts& parts)
      : parts_(parts),
        self_(parts.founders->answer().peer),
        place_(parts.founders->rules().self),
        founders_(parts.founders->authenticator().known().agreed().servers) {}

  /// Nothing: it is not known yet, see `missing`.
  std::optional<Result<port::Founding>> round() {
    missing_.clear();
    auto members = founders_;
    own(members).id = self_;
    const auto said = ask();
    for (std::size_t i = 0; i < founders_.size(); ++i) {
      if (founders_[i].id == place_) continue;
      if (!said[i]) {
        missing_.append(missing_.empty() ? "" : "; ")
            .append(named(founders_[i], said[i].error(), stranger_to_founders));
      } else if (said[i]->identity) {
        return taken_over(founders_[i], *said[i]);
      } else {
        members[i].id = said[i]->peer;
      }
    }
    if (!missing_.empty()) return std::nullopt;
    if (!are_distinct(members))
      return Error(errc::invalid_argument,
                   "two initial members have the same peer id because one data directory is a "
                   "copy of the other; start one of them with an empty directory");
    if (&own(founders_) == &founders_.front()) return founded(std::move(members));
    missing_ = founders_.front().address + " (has not formed the cluster yet)";
    return std::nullopt;
  }
  /// Of a newcomer, which is none of them: any of them can let it in.
  std::optional<Result<port::Founding>> knock() {
    missing_.clear();
    auto said = ask();
    for (std::size_t i = 0; i < founders_.size(); ++i) {
      if (said[i] && said[i]->identity) return std::move(said[i]);
      const Error why =
          said[i] ? Error(errc::frame_invalid, "its response does not identify a cluster") : said[i].error();
      missing_.append(missing_.empty() ? "" : "; ").append(named(founders_[i], why, stranger_to_peers));
    }
    return std::nullopt;
  }
  const std::string& missing() const noexcept { return missing_; }

 private:
  port::Server& own(std::vector<port::Server>& founders) const {
    const auto is_own = [this](const port::Server& founder) { return founder.id == place_; };
    return *std::find_if(founders.begin(), founders.end(), is_own);
  }

  /// All at once; of this one itself nothing is heard.
  std::vector<Result<port::Founding>> ask() const {
    const auto is_other = [this](const port::Server& founder) { return founder.id != place_; };
    const auto others = std::count_if(founders_.begin(), founders_.end(), is_other);
    const auto answers = std::make_shared<FounderAnswers>(static_cast<std::size_t>(others), founders_.size());
    std::vector<std::shared_ptr<port::Connection>> connections;
    for (std::size_t i = 0; i < founders_.size(); ++i) {
      if (founders_[i].id == place_) continue;
      const std::string& address = founders_[i].address;
      const auto question = std::make_shared<FounderQuestion>(parts_, founders_[i].id, answers, i);
      connections.push_back(
          FounderQuestion::ask(question, *transport_for(parts_.transports, address), address));
    }
    const SteadyTime until = parts_.clock->steady() + question_time;
    while (answers->complete.load(std::memory_order_acquire) == 0 && !connections.empty() &&
           parts_.clock->steady() < until)
      parts_.executor->wait(answers->complete, 0, until);
    for (const auto& connection : connections) connection->cancel();
    const std::lock_guard lock(answers->mutex);
    return answers->said;
  }

  Result<port::Founding> taken_over(const port::Server& from, const port::Founding& theirs) {
    const port::Server wanted{self_, own(founders_).address, port::ServerRole::voter};
    const auto& members = theirs.members;
    if (std::find(members.begin(), members.end(), wanted) != members.end()) return theirs;
    return Error(errc::peer_rejected,
                 fmt::format("{} belongs to a cluster that was formed without this directory; a peer that "
                             "lost its data must join as a new one: run `peerq cluster replace` on the "
                             "cluster, and remove this peer's own address from its list of peers",
                             from.address));
  }

  port::Founding founded(std::vector<port::Server> members) const {
    return {.peer = self_, .identity = port::new_identity(*parts_.entropy), .members = std::move(members)};
  }

  const FoundingParts& parts_;
  const PeerId self_;
  const PeerId place_;
  std::vector<port::Server> founders_;
  std::string missing_;
};

void pause_until(const FoundingParts& parts, SteadyTime end) {
  std::atomic<std::uint32_t> nothing{0};
  while (parts.clock->steady() < end) parts.executor->wait(nothing, 0, end);
}

/// Rounds of questions until one of them is the last.
template <class Round>
Result<port::Founding> repeat(const FoundingParts& parts, SteadyTime deadline, Round round) {
  for (;;) {
    if (auto found = round()) return std::move(*found);
    const SteadyTime now = parts.clock->steady();
    if (now >= deadline) return errc::timeout;
    pause_until(parts, std::min(deadline, now + round_pause));
  }
}

/// Who begins a cluster alone has nobody to ask whether it has done so before, and lost its directory since.
/// But the peers that were added then keep calling, if they run: a precaution, and no proof (D81).
Error listen_for_former_peers(const FoundingParts& parts) {
  pause_until(parts, parts.clock->steady() + lone_founder_pause);
  if (!parts.founders->is_sought()) return {};
  return {errc::peer_rejected,
          "refusing to start a new cluster: members of an existing one are connecting to this "
          "address. If this peer lost its data, run `peerq cluster replace` on that cluster "
          "and list the other members in peers instead of this address. Otherwise stop those "
          "members, or give all initial members the same list of peers"};
}

}  // namespace

Result<port::Founding> find_founding(const FoundingParts& parts, SteadyTime deadline) {
  if (parts.founders->is_alone()) {
    if (Error error = listen_for_former_peers(parts); error.code != errc::ok) return error;
  }
  Search search(parts);
  auto found = repeat(parts, deadline, [&] { return search.round(); });
  if (found || found.error().code != errc::timeout) return found;
  return Error(errc::timeout, "the cluster is not formed yet; missing: " + search.missing());
}

Result<port::Founding> find_entrance(const FoundingParts& parts, SteadyTime deadline) {
  Search search(parts);
  auto found = repeat(parts, deadline, [&] { return search.knock(); });
  if (found || found.error().code != errc::timeout) return found;
  return Error(errc::timeout, "cannot join the cluster: " + search.missing());
}

}  // namespace peerq::remote
