// A new peer gets a state of some GiB, through a network that is cut on the way.
//
// The program measures the extra memory, and the delay of sends.

#include "harness/crash/transfer.hpp"

#include <fmt/format.h>

#include "harness/crash/soak_program.hpp"

namespace peerq::soak_transfer {

int run(int count, char** arguments) {
  using namespace peerq::crash;
  SoakProgram program("transfer", "Lets a new peer get a large state while the cluster serves on.");
  double gib = 5;
  program.options()
      .add_option("--gib", gib, "how much the state is; the disk needs three times that")
      ->check(CLI::Range(0.125, 1'000.0));
  if (const int status = program.parse(count, arguments); status != go_on) return status;
  TransferOptions options;
  options.state_bytes = static_cast<std::uint64_t>(gib * (1 << 30));
  options.progress = [&](const std::string& text) { program.progress(text); };
  options.report = [&](const std::string& line) { program.say(line); };
  const TransferResult result = run_transfer(options);
  const std::string words =
      fmt::format("gib {} cuts {} giver_peak_mib {} getter_peak_mib {} longest_gap_ms {}", gib, result.cuts,
                  result.giver_mib, result.getter_mib, result.longest_gap_ms);
  return program.finish(words, result.violations, result.cuts == options.cuts);
}

}  // namespace peerq::soak_transfer
