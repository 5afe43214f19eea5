// Users of a server against a plain table of what they were granted: every call is refused or not as the
// table says, also with sessions, receipts and outcomes of others, and while rights are taken back.

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <future>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "adapters/security/receipt_sealer.hpp"
#include "harness/crash/process.hpp"
#include "harness/crash/soak_program.hpp"
#include "peerq/client.hpp"
#include "peerq/server.hpp"
#include "peerq/transports/inproc.hpp"
#include "support/random.hpp"
#include "support/temporary_directory.hpp"

namespace peerq::soak_rights {
namespace {

constexpr std::array<const char*, 4> queue_names = {"orders", "orders.eu", "orders.us", "bills"};
constexpr std::array<const char*, 5> patterns = {"*", "orders*", "orders.*", "orders.eu", "bills"};
constexpr std::array<Right, 4> every_right = {Right::send, Right::receive, Right::manage, Right::look};
constexpr std::size_t users_count = 3;

bool matches(std::string_view pattern, std::string_view name) {
  return pattern.ends_with('*') ? name.starts_with(pattern.substr(0, pattern.size() - 1)) : name == pattern;
}

/// A logged-in user and the rights granted to it.
struct User {
  std::string name;
  Client client;
  Session session;
  std::vector<Queue> queues;
  std::map<std::string, Rights> granted = {};
  /// Of the last message that he received, and its queue.
  std::string receipt = {};
  std::size_t receipt_queue = 0;

  bool may(Right right, std::size_t queue) const {
    Rights all;
    for (const auto& [pattern, rights] : granted) {
      if (matches(pattern, queue_names[queue])) all = all | rights;
    }
    return all.has(right);
  }
};

class RightsSoak {
 public:
  RightsSoak(std::uint64_t seed, std::string directory)
      : dice_(seed), node_(Node::open({.data_dir = std::move(directory)}).value()) {
    for (const char* name : queue_names) {
      node_.create_queue(name, {.durability = Durability::memory}).value();
    }
    for (std::size_t i = 0; i < users_count; ++i) users_.push_back(log_in(fmt::format("user{}", i)));
  }
  ~RightsSoak() {
    users_.clear();
    server_.close();
    (void)node_.close();
  }
  RightsSoak(const RightsSoak&) = delete;
  RightsSoak& operator=(const RightsSoak&) = delete;

  void step() {
    User& user = dice_.any_of(users_);
    switch (dice_.below(16)) {
      case 0: return grant(user);
      case 1:
      case 2: return revoke(user);
      case 3: return wait_and_revoke(user);
      case 4: return take_session(user);
      case 5: return use_receipt(user, dice_.any_of(users_));
      case 6: return monitor(user);
      case 7: return read_outcome(user, dice_.any_of(users_));
      default: return call(user, dice_.below(queue_names.size()));
    }
  }

  /// Empty while everything was as the table says.
  const std::string& violation() const noexcept { return violation_; }
  std::uint64_t refused() const noexcept { return refused_; }

 private:
  User log_in(const std::string& name) {
    node_.add_user(name, {.password = name}).value();
    node_.grant(name, "*", Rights::all()).value();
    Client client = Client::connect(server_.addresses(), {.credentials = {.user = name, .password = name},
                                                          .transports = {transport_}})
                        .value();
    Session session = client.open_session().value();
    User user{.name = name, .client = std::move(client), .session = std::move(session), .queues = {}};
    for (const char* queue : queue_names) user.queues.push_back(user.client.open_queue(queue).value());
    user.granted["*"] = Rights::all();
    return user;
  }

  /// Whether a call was refused for want of a right, and whether it should have been.
  void expect(std::string_view call, const User& user, Right right, std::size_t queue, const Error& error) {
    const bool refused = error == errc::permission_denied;
    if (refused) ++refused_;
    if (refused != user.may(right, queue)) return;
    violate(fmt::format("{}: {} {} the right to {} {}, and got: {}", call, user.name,
                        refused ? "has" : "lacks", name_of(right), queue_names[queue],
                        error.code == errc::ok ? "it" : error.text()));
  }
  void violate(std::string text) {
    if (violation_.empty()) violation_ = std::move(text);
  }
  template <class T>
  static Error error_of(const Result<T>& result) {
    return result ? Error() : result.error();
  }

  void grant(User& user) {
    const std::string pattern = dice_.any_of(patterns);
    const Right right = dice_.any_of(every_right);
    node_.grant(user.name, pattern, right).value();
    user.granted[pattern] = user.granted[pattern] | right;
  }
  void revoke(User& user) {
    if (user.granted.empty()) return;
    const auto at = std::next(user.granted.begin(), static_cast<long>(dice_.below(user.granted.size())));
    const Rights rights = dice_.chance(50) ? at->second : Rights(dice_.any_of(every_right)) & at->second;
    if (rights.empty()) return;
    node_.revoke(user.name, at->first, rights).value();
    at->second = at->second.without(rights);
    if (at->second.empty()) user.granted.erase(at);
  }

  void call(User& user, std::size_t at) {
    const Queue& queue = user.queues[at];
    switch (dice_.below(5)) {
      case 0: return expect("purge", user, Right::manage, at, error_of(queue.purge()));
      case 1: return expect("statistics", user, Right::look, at, error_of(queue.statistics()));
      case 2: {
        const auto received = queue.receive();
        expect("receive", user, Right::receive, at, error_of(received));
        if (!received || received->empty()) return;
        user.receipt = received->front().receipt();
        user.receipt_queue = at;
        return;
      }
      default: return expect("send", user, Right::send, at, error_of(queue.send("a message")));
    }
  }

  void monitor(User& user) {
    const Metrics metrics = user.client.metrics().value();
    for (std::size_t at = 0; at < queue_names.size(); ++at) {
      const auto is_named = [at](const QueueMetrics& queue) { return queue.name == queue_names[at]; };
      const bool is_shown = std::ranges::any_of(metrics.queues, is_named);
      expect("metrics", user, Right::look, at, is_shown ? Error() : Error(errc::permission_denied));
    }
    if (metrics.totals.queues != metrics.queues.size() || metrics.users.size() != 1)
      violate(fmt::format("the metrics of {} count hidden queues or other users", user.name));
    if (user.client.confirm_clock().error() != errc::permission_denied)
      violate(fmt::format("{} was not denied confirm_clock", user.name));
  }

  /// A receipt is good for who received the message, and for nobody else: also when he writes his name on it.
  void use_receipt(User& user, const User& owner) {
    if (owner.receipt.empty() || user.receipt.empty()) return;
    const std::size_t at = owner.receipt_queue;
    port::ReceiptParts parts = receipts_->open(owner.receipt).value();
    parts.principal = receipts_->open(user.receipt).value().principal;
    const auto erased = user.queues[at].erase(receipts_->seal(parts));
    if (&user == &owner) return expect("delete", user, Right::receive, at, error_of(erased));
    if (erased || (erased.error() != errc::invalid_receipt && erased.error() != errc::permission_denied)) {
      violate(fmt::format("{} used a receipt of {}", user.name, owner.name));
    }
  }

  /// An outcome is for its requester, and for those who may look.
  void read_outcome(User& user, User& requester) {
    const std::size_t at = dice_.below(queue_names.size());
    const auto sent = requester.queues[at].send_request("a request", {.timeout = std::chrono::minutes(1)});
    expect("request", requester, Right::send, at, error_of(sent));
    if (!sent) return;
    node_.open_queue(queue_names[at]).value().cancel(sent->id).value();
    const Right needed = &user == &requester ? Right::send : Right::look;
    expect("outcome", user, needed, at, error_of(user.queues[at].outcome(sent->id)));
  }

  void take_session(User& user) {
    User& owner = dice_.any_of(users_);
    const auto taken = user.client.open_session(owner.session.id());
    if (taken.has_value() == (&user == &owner)) return;
    violate(fmt::format("{} asked for the session of {}, and got: {}", user.name, owner.name,
                        taken ? "the session" : taken.error().text()));
  }

  /// A waiting receiver whose right is revoked gets an error and no message.
  void wait_and_revoke(User& user) {
    const std::size_t at = dice_.below(queue_names.size());
    if (!user.may(Right::receive, at)) return;
    node_.open_queue(queue_names[at]).value().purge().value();
    std::promise<Error> answer;
    user.queues[at].receive_async({.wait = std::chrono::seconds(20)},
                                  [&](const auto& received) { answer.set_value(error_of(received)); });
    for (auto& [pattern, rights] : user.granted) {
      if (!rights.has(Right::receive)) continue;
      node_.revoke(user.name, pattern, Right::receive).value();
      rights = rights.without(Right::receive);
    }
    std::erase_if(user.granted, [](const auto& entry) { return entry.second.empty(); });
    node_.open_queue(queue_names[at]).value().send("too late").value();
    expect("wait", user, Right::receive, at, answer.get_future().get());
  }

  test::Random dice_;
  std::unique_ptr<port::ReceiptSealer> receipts_ = security::make_carried_receipts();
  std::shared_ptr<port::Transport> transport_ = make_inproc_transport();
  Node node_;
  Server server_ = Server::start(node_, {"inproc://rights"}, {.transports = {transport_}}).value();
  std::vector<User> users_;
  std::string violation_;
  std::uint64_t refused_ = 0;
};

}  // namespace

int run(int count, char** arguments) {
  crash::SoakProgram program("rights", "Compares what users may do with what they were granted.");
  std::uint64_t steps = 10'000;
  program.options().add_option("--steps", steps, "how many calls")->check(CLI::PositiveNumber);
  if (const int status = program.parse(count, arguments); status != crash::go_on) return status;
  const test::TemporaryDirectory directory("rights");
  RightsSoak soak(program.seed(), directory.path() + "/data");
  std::uint64_t done = 0;
  while (done < steps && soak.violation().empty()) {
    soak.step();
    if (++done % 1'000 == 0) program.progress(fmt::format("{} of {} steps", done, steps));
  }
  if (!soak.violation().empty()) program.say(soak.violation());
  return program.finish(fmt::format("steps {} refused {}", done, soak.refused()),
                        soak.violation().empty() ? 0 : 1, soak.refused() > 0);
}

}  // namespace peerq::soak_rights
