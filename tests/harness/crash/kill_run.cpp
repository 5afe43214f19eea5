#include "harness/crash/kill_run.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <sstream>

#include "harness/storage/whole_file.hpp"

namespace peerq::crash {

std::string AnyKillRun::last_words() const {
  const std::string said = test::read_file(inside("log"));
  return said.size() <= 1'000 ? said : said.substr(said.size() - 1'000);
}

void AnyKillRun::count_cycle() {
  ++result_.cycles;
  if (options_->progress) options_->progress(result_.cycles);
}

void AnyKillRun::violation(const std::string& what) {
  if (++result_.violations <= 20) options_->report("kill: " + what);
}

void AnyKillRun::take(const history::Findings& findings) {
  for (const auto& found : findings.violations) {
    if (found.loss) ++result_.lost;
    violation(history::name_of(found.invariant) + ": " + found.what);
  }
}

void AnyKillRun::count_records(const history::History& history) {
  for (const auto& o : history.operations) {
    if (o.kind == history::Kind::send && o.outcome == history::Outcome::ok) ++result_.records;
  }
}

bool AnyKillRun::has_healed(const std::optional<Ended>& ended) {
  if (ended && ended->clean()) return true;
  violation(
      fmt::format("the last process ended with {}: {}", ended ? ended->text() : "nothing", last_words()));
  return false;
}

void AnyKillRun::take_recoveries(std::vector<std::uint64_t> recoveries) {
  if (recoveries.size() * 2 < options_->cycles)
    return violation(fmt::format("only {} killed processes came back to work", recoveries.size()));
  std::ranges::sort(recoveries);
  result_.recovery_p99_ms = recoveries[(recoveries.size() - 1) * 99 / 100];
}

const KillResult& AnyKillRun::finish() {
  if (result_.violations > 0 && directory_.keep())
    options_->report("kill: directory and histories are kept in " + directory_.path());
  return result_;
}

std::vector<std::uint64_t> numbers_in(const std::string& file) {
  std::vector<std::uint64_t> out;
  std::istringstream lines(test::read_file(file));
  for (std::uint64_t one = 0; lines >> one;) out.push_back(one);
  return out;
}

}  // namespace peerq::crash
