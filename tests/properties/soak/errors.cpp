// I/O errors: every call of a scenario that touches the disk fails once, in every way.

#include <fmt/format.h>

#include <string>
#include <vector>

#include "harness/crash/io_errors.hpp"
#include "harness/crash/soak_program.hpp"

namespace peerq::soak_errors {

int run(int count, char** arguments) {
  using namespace peerq::crash;
  SoakProgram program("errors", "Lets every disk call of a scenario fail once and checks what comes of it.");
  IoErrorOptions options;
  program.options().add_option("--runs", options.runs, "how many scenarios")->check(CLI::PositiveNumber);
  program.options()
      .add_option("--workers", options.workers, "processes side by side")
      ->check(CLI::Range(1, 16));
  program.options()
      .add_option("--stride", options.stride, "only every so many-th call")
      ->check(CLI::PositiveNumber);
  program.options().add_option("--call", options.only_call, "only this call fails");
  program.options()
      .add_option("--way", options.only_way, "only this kind of failure")
      ->check(CLI::IsMember(std::vector<std::string>(io_error_ways.begin(), io_error_ways.end())));
  if (const int status = program.parse(count, arguments); status != go_on) return status;
  options.seed = program.seed();
  if (options.only_call != 0) options.workers = 1;
  options.progress = [&](std::uint64_t sites) { program.progress(fmt::format("{} sites", sites)); };
  options.report = [&](const std::string& line) { program.say(line); };
  const IoErrorResult result = run_io_errors(options);
  // Where everything failed at once nothing was tried.
  const bool complete =
      result.runs == options.runs && result.sites > 0 && result.acknowledged >= result.sites;
  const std::string words =
      fmt::format("runs {} sites {} acknowledged {}", result.runs, result.sites, result.acknowledged);
  return program.finish(words, result.violations, complete);
}

}  // namespace peerq::soak_errors
