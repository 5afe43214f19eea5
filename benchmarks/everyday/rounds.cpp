#include "benchmarks/everyday/rounds.hpp"

#include "benchmarks/peers/workloads.hpp"

namespace peerq::bench::everyday {

Stopwatch::Stopwatch(const NodeCounters* counters)
    : counters_(counters), commits_(counters != nullptr ? counters->commits() : 0) {}

Sample Stopwatch::rate_of(std::uint64_t messages) const {
  if (messages == 0) throw CannotMeasure("no message was processed in a round");
  const auto count = static_cast<double>(messages);
  Sample sample{count / seconds_since(begin_)};
  const double process_seconds = static_cast<double>(std::clock() - process_) / CLOCKS_PER_SEC;
  sample.beside.emplace_back("process_cpu_us_per_message", 1e6 * process_seconds / count);
  if (counters_ != nullptr) {
    sample.beside.emplace_back("commits_per_message",
                               static_cast<double>(counters_->commits() - commits_) / count);
  } else {
    sample.beside.emplace_back("cpu_us_per_message",
                               1e6 * (machine_use().cpu_seconds - machine_.cpu_seconds) / count);
  }
  return sample;
}

void Samples::add(Sample sample, double floor) {
  rounds_.add(sample.value, floor);
  samples_.push_back(std::move(sample));
}

void Samples::report(Session& session, const Case& of) const {
  auto beside = samples_.at(0).beside;
  for (std::size_t i = 0; i < beside.size(); ++i) {
    std::vector<double> values;
    for (const Sample& sample : samples_) values.push_back(sample.beside.at(i).second);
    beside[i].second = median(std::move(values));
  }
  session.report(of, rounds_, std::move(beside));
}

void compare(Session& session, const Case& of, Kind kind, const Side& ours, const Side& floor) {
  const double seconds = session.settings().quick ? 0.5 : 1.5;
  ours(seconds / 2);
  floor(seconds / 2);
  Samples samples(kind);
  for (std::size_t round = 0; round < session.settings().rounds(); ++round) {
    pause_until_idle();
    Sample sample = ours(seconds);
    pause_until_idle();
    samples.add(std::move(sample), floor(seconds).value);
  }
  samples.report(session, of);
}

void pause_until_idle() { peers::await_idle_machine(std::chrono::milliseconds(100)); }

Clock::time_point after_seconds(double seconds) {
  return Clock::now() + std::chrono::duration_cast<Clock::duration>(std::chrono::duration<double>(seconds));
}

}  // namespace peerq::bench::everyday
