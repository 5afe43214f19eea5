#include "rule_trial.hpp"

#include <fmt/format.h>

#include <stdexcept>
#include <utility>

namespace peerq::upgrade {

RuleTrial::RuleTrial(const Stage& stage, const Version& released, const Version& current,
                     std::vector<std::string> addresses)
    : stage_(stage), released_(released), current_(current), addresses_(std::move(addresses)) {}

void RuleTrial::check_released_outcomes() {
  for (const Version* version : {&released_, &current_}) {
    if (!version->has_topics()) continue;  // its client lacks the command
    const std::string outcomes = outcomes_with(*version);
    if (released_.has_topics() && outcomes.find("queue keep_last") == std::string::npos)
      throw std::runtime_error(fmt::format("the cluster has refused a topic; see rules{}.log", runs_));
    if (released_outcomes_.empty()) released_outcomes_ = outcomes;
    if (outcomes == released_outcomes_) continue;
    throw std::runtime_error(
        fmt::format("the {} client did not get the rules of {}; compare rules1.log with rules{}.log",
                    version->name, released_.name, runs_));
  }
}

void RuleTrial::check(const Version& oldest) {
  if (oldest.has_corrected_rules() == released_.has_corrected_rules()) {
    check_released_outcomes();
  } else {
    wait_until(
        "the upgraded cluster follows the new rules",
        [this] { return outcomes_with(current_) != released_outcomes_; }, 2min, costly_pause);
  }
  for (std::size_t peer = 0; peer < addresses_.size(); ++peer) {
    const std::string name = fmt::format("key{}_peer{}", runs_, peer + 1);
    if (oldest.has_corrected_rules()) {
      Child(stage_.directory(), name, keyed_send(addresses_[peer])).finish();
    } else {
      expect_refusal(stage_, name, keyed_send(addresses_[peer]), errc::not_supported);
    }
  }
}

std::vector<std::string> RuleTrial::keyed_send(const std::string& address) const {
  std::vector<std::string> command{current_.tool, "-s", address, "--user=admin", "--key-file=admin.key"};
  command.insert(command.end(), {"send", "rules1.window", "keyed", "--unique-key=job"});
  return command;
}

std::string RuleTrial::outcomes_with(const Version& version) {
  const std::string name = fmt::format("rules{}", ++runs_);
  const std::string prefix = name + ".";
  std::vector<std::string> command{version.client, "rules", prefix};
  command.insert(command.end(), addresses_.begin(), addresses_.end());
  std::string output = Child(stage_.directory(), name, std::move(command)).finish();
  for (auto at = output.find(prefix); at != std::string::npos; at = output.find(prefix, at))
    output.erase(at, prefix.size());
  return output;
}

}  // namespace peerq::upgrade
