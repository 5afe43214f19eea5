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
    const std::string outcomes = outcomes_with(*version);
    if (!outcomes.contains("queue keep_last"))
      throw std::runtime_error(fmt::format("the cluster has refused a topic; see rules{}.log", runs_));
    if (released_outcomes_.empty()) released_outcomes_ = outcomes;
    if (outcomes == released_outcomes_) continue;
    throw std::runtime_error(
        fmt::format("the {} client did not get the rules of {}; compare rules1.log with rules{}.log",
                    version->name, released_.name, runs_));
  }
}

void RuleTrial::check() {
  check_released_outcomes();
  for (std::size_t peer = 0; peer < addresses_.size(); ++peer)
    Child(stage_.directory(), fmt::format("key{}_peer{}", runs_, peer + 1), keyed_send(addresses_[peer]))
        .finish();
}

std::vector<std::string> RuleTrial::keyed_send(const std::string& address) const {
  std::vector<std::string> command{current_.tool, "-s", address, "--user=admin", "--key-file=admin.key"};
  command.insert(command.end(), {"send", "rules1.keep_first_prefetched", "keyed", "--unique-key=job"});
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
