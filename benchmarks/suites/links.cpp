// Bridges and clients over slow and metered links. programs/slow_links.py takes all measurements side by
// side, because they mostly wait. This file compares them with their floors.
//
// The backlogs of `time/` are in a `standard` queue or in one group of a `fifo` queue. Those at 1 Mbit/s also
// need processor time.
//
// In `day/`, unless the bridge is idle, 500 messages of 1 KiB wait, or ten `large` ones of 100 KiB. On the
// way `up`, the command uploads each batch over plain TCP on the link before it fails, so `failing-large`
// misses its limit there. `failing-curl` has the same messages and the manual's script, whose HTTPS service
// answers before the body.
//
// A quick run waits 1.5 minutes and counts for two, and its backlogs are a quarter as long.

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <filesystem>
#include <string>
#include <vector>

#include "benchmarks/everyday/cases.hpp"
#include "benchmarks/support/child.hpp"
#include "benchmarks/support/session.hpp"

namespace peerq::bench {

namespace {

/// The default longest pause of a bridge, and some time to connect and to send.
constexpr double link_resume_seconds = 120 + 10;

/// Its value is the script's measurement of the same name, with underscores for the slashes.
struct LinkCase {
  Case of;
  /// The floor, unless there is a measurement for it.
  double limit = 0;
  std::string floor_measurement = {};
  /// If set, its seconds are subtracted from the value.
  std::string login_measurement = {};

  std::string measurement() const {
    std::string name = of.name;
    std::replace(name.begin(), name.end(), '/', '_');
    return name;
  }

  std::vector<std::string> measurements() const {
    std::vector<std::string> names{measurement(), floor_measurement, login_measurement};
    std::erase(names, "");
    return names;
  }

  std::string figure_of(const std::string& name) const {
    return name + (of.unit == "s" ? ".seconds" : ".megabytes_per_day");
  }
};

std::vector<LinkCase> link_cases() {
  std::vector<LinkCase> cases;
  const auto add_limit = [&](const std::string& name, const char* unit, double limit) {
    cases.push_back({.of = {"links", name, unit, "limit", 1}, .limit = limit});
  };
  for (const char* direction : {"up", "down"}) {
    for (const char* link : {"2g", "20kbit", "1mbit", "rtt3s"}) {
      for (const char* load : {"fifo", "standard", "large"}) {
        const std::string name = fmt::format("time/{}/{}/{}", link, direction, load);
        cases.push_back({.of = {"links", name, "s", "TLS copy", 0.5},
                         .floor_measurement = fmt::format("copy_{}_{}_{}", link, direction, load),
                         .login_measurement = fmt::format("login_{}", link)});
      }
    }
    cases.push_back({.of = {"links", fmt::format("keep-alive/{}", direction), "MB/day", "mosquitto", 1 / 1.5},
                     .floor_measurement = "mosquitto"});
    add_limit(fmt::format("day/{}/idle", direction), "MB/day", 1);
    for (const char* state : {"refused", "full", "full-large", "failing", "failing-large"})
      add_limit(fmt::format("day/{}/{}", direction, state), "MB/day", 10);
    for (const char* state : {"idle", "refused", "full", "failing"})
      add_limit(fmt::format("resume/{}/{}", direction, state), "s", link_resume_seconds);
  }
  add_limit("day/up/failing-curl", "MB/day", 10);
  add_limit("balanced/leader", "s", 5);
  add_limit("balanced/follower", "s", 5);
  return cases;
}

Figures measure_links(const Settings& settings, const std::vector<LinkCase>& cases) {
  const auto tool = std::filesystem::path(self_with({}).front()).replace_filename("peerq");
  std::vector<std::string> arguments{"--tool", tool.string(), "--seed", "1"};
  if (settings.quick) arguments.emplace_back("--quick");
  for (const LinkCase& one : cases) {
    const std::vector<std::string> names = one.measurements();
    arguments.insert(arguments.end(), names.begin(), names.end());
  }
  return run_for_figures(everyday::python_command("slow_links.py", arguments));
}

/// Returns false if one of its measurements has failed.
bool report_link_case(Session& session, const LinkCase& one, const Figures& figures) {
  for (const std::string& name : one.measurements()) {
    if (!figures.contains(one.figure_of(name))) return false;
  }
  double value = figures.at(one.figure_of(one.measurement()));
  double floor = one.limit;
  if (!one.floor_measurement.empty()) floor = figures.at(one.figure_of(one.floor_measurement));
  std::vector<std::pair<std::string, double>> beside;
  if (!one.login_measurement.empty()) {
    const double login = figures.at(one.figure_of(one.login_measurement));
    value -= login;
    beside.emplace_back("login_s", login);
  }
  for (const char* count : {"bytes", "dials"}) {
    const auto found = figures.find(fmt::format("{}.{}", one.measurement(), count));
    if (found != figures.end()) beside.emplace_back(count, found->second);
  }
  Rounds rounds(Kind::latency);
  // A link that was silent all the time still needs a finite ratio.
  rounds.add(std::max(value, 0.001), floor);
  session.report(one.of, rounds, std::move(beside));
  return true;
}

}  // namespace

void run_links_suite(Session& session) {
  std::vector<LinkCase> cases = link_cases();
  std::erase_if(cases, [&](const LinkCase& one) { return !session.begins(one.of.name); });
  if (cases.empty()) return;
  const Figures figures = measure_links(session.settings(), cases);
  std::vector<std::string> failed;
  for (const LinkCase& one : cases) {
    if (!report_link_case(session, one, figures)) failed.push_back(one.of.name);
  }
  session.finish_suite();
  if (!failed.empty()) throw CannotMeasure(fmt::to_string(fmt::join(failed, ", ")));
}

}  // namespace peerq::bench
