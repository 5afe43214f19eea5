// The functions of harness/fuzz/fuzz.hpp under libFuzzer, one process each, as many at a time as there are
// cores. What it finds that is new goes into a directory that is kept when something was wrong, or when
// --keep names one: for the corpus in the tree.

#include <fmt/format.h>
#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <new>
#include <string>
#include <thread>
#include <vector>

#include "harness/crash/process.hpp"
#include "harness/crash/soak_program.hpp"
#include "harness/fuzz/fuzz.hpp"
#include "interfaces/http/sqs_protocol/fuzz_targets.hpp"
#include "support/joined.hpp"
#include "support/paths.hpp"
#include "support/temporary_directory.hpp"
#include "unit/adapters/wire/command_variants.hpp"
#include "unit/adapters/wire/protocol_samples.hpp"

// libFuzzer's own interface (compiler-rt/lib/fuzzer/FuzzerInterface.h); the name is its.
// NOLINTNEXTLINE(readability-identifier-naming)
extern "C" int LLVMFuzzerRunDriver(int* count, char*** arguments,
                                   int (*run)(const std::uint8_t* data, std::size_t size));

namespace {

using namespace peerq;

constexpr auto all_targets = [] {
  using test::sqs_protocol::sqs_fuzz_targets;
  std::array<test::FuzzTarget, test::fuzz_targets.size() + sqs_fuzz_targets.size()> targets{};
  std::ranges::copy(sqs_fuzz_targets, std::ranges::copy(test::fuzz_targets, targets.begin()).out);
  return targets;
}();

/// In memory that the processes share: libFuzzer's word on how much it did is not enough.
struct Counts {
  std::array<std::atomic<std::uint64_t>, all_targets.size()> inputs{};
};

const test::FuzzTarget* fuzzed = nullptr;
std::atomic<std::uint64_t>* inputs = nullptr;

int run_once(const std::uint8_t* data, std::size_t size) {
  fuzzed->run({reinterpret_cast<const std::byte*>(data), size});
  inputs->fetch_add(1, std::memory_order_relaxed);
  return 0;
}

struct Plan {
  std::uint64_t runs = 1'000'000;
  std::uint64_t seed = 0;
  std::string directory;
};

/// Writes a frame for each kind of message and each field of a command, so that the fuzzer also starts from
/// those that are newer than the corpus.
void write_sample_frames(const std::string& directory) {
  std::size_t count = 0;
  const auto write = [&](const port::ProtocolMessage& message) {
    const SharedBytes frame = test::joined(test::protocol_codec().encode(message));
    std::ofstream file(fmt::format("{}/sample_{}", directory, ++count), std::ios::binary);
    file << as_text(frame.bytes());
  };
  const test::ProtocolSamples samples;
  for (const auto& sample : samples.all()) write(sample.message);
  for (const auto& variant : test::command_variants()) {
    port::Call call;
    call.body = engine::Command{{}, variant.body};
    write(call);
  }
}

/// Does not come back: libFuzzer ends the process.
int fuzz(const test::FuzzTarget& target, std::atomic<std::uint64_t>& count_of_inputs, const Plan& plan) {
  fuzzed = &target;
  inputs = &count_of_inputs;
  const std::string name(target.name);
  const std::string found = plan.directory + "/" + name;
  std::filesystem::create_directories(found);
  if (name == "protocol" || name == "peers") write_sample_frames(found);
  std::vector<std::string> words = {"soak_fuzz",
                                    fmt::format("-runs={}", plan.runs),
                                    fmt::format("-seed={}", plan.seed % 0xffff'ffff + 1),
                                    fmt::format("-max_len={}", target.longest),
                                    "-timeout=60",
                                    "-verbosity=0",
                                    fmt::format("-artifact_prefix={}/{}-", plan.directory, name),
                                    found,
                                    test::source_dir() + "tests/properties/fuzz/corpus/" + name};
  std::vector<char*> arguments;
  for (std::string& word : words) arguments.push_back(word.data());
  auto count = static_cast<int>(arguments.size());
  char** first = arguments.data();
  return LLVMFuzzerRunDriver(&count, &first, run_once);
}

/// Every target's process, some at a time.
class Processes {
 public:
  Processes(const crash::SoakProgram& program, const Plan& plan) : program_(program), plan_(plan) {
    void* const shared =
        mmap(nullptr, sizeof(Counts), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (shared == MAP_FAILED) throw std::bad_alloc();
    counts_ = new (shared) Counts;
  }

  void run(const test::FuzzTarget& target) {
    while (running_.size() >= std::max(1U, std::thread::hardware_concurrency())) take_ended();
    auto& count = counts_->inputs.at(static_cast<std::size_t>(&target - all_targets.data()));
    running_.push_back({&target, &count, crash::start_fork([&] { return fuzz(target, count, plan_); })});
  }

  void wait() {
    while (!running_.empty()) take_ended();
  }

  std::uint64_t done() const noexcept { return done_; }
  std::uint64_t violations() const noexcept { return violations_; }

 private:
  struct Running {
    const test::FuzzTarget* target;
    const std::atomic<std::uint64_t>* count;
    pid_t process;
  };

  void take_ended() {
    std::erase_if(running_, [this](const Running& one) {
      const auto ended = crash::wait_for(one.process, std::chrono::milliseconds(100));
      if (ended) judge(one, *ended);
      return ended.has_value();
    });
  }

  void judge(const Running& one, const crash::Ended& ended) {
    program_.say(fmt::format("fuzz: {} {} inputs", one.target->name, one.count->load()));
    done_ += *one.count;
    if (ended.clean() && *one.count >= plan_.runs) return;
    ++violations_;
    program_.say(fmt::format("fuzz: {} ended with {}; its input is in {}", one.target->name, ended.text(),
                             plan_.directory));
  }

  const crash::SoakProgram& program_;
  const Plan& plan_;
  Counts* counts_ = nullptr;
  std::vector<Running> running_;
  std::uint64_t done_ = 0;
  std::uint64_t violations_ = 0;
};

int run(int count, char** arguments) {
  crash::SoakProgram program("fuzz", "Fuzzes the parsers of untrusted input with libFuzzer.");
  Plan plan;
  std::string only;
  std::string keep;
  program.options().add_option("--runs", plan.runs, "how many inputs for each")->check(CLI::PositiveNumber);
  std::vector<std::string> names;
  for (const auto& target : all_targets) names.emplace_back(target.name);
  program.options().add_option("--only", only, "only this target")->check(CLI::IsMember(names));
  program.options().add_option("--keep", keep, "directory for inputs that are new");
  if (const int status = program.parse(count, arguments); status != crash::go_on) return status;
  test::TemporaryDirectory scratch("fuzz");
  plan.seed = program.seed();
  plan.directory = keep.empty() ? scratch.path() : keep;
  Processes processes(program, plan);
  for (const auto& target : all_targets) {
    if (only.empty() || only == target.name) processes.run(target);
  }
  processes.wait();
  if (processes.violations() != 0) (void)scratch.keep();
  return program.finish(fmt::format("runs {}", processes.done()), processes.violations(),
                        processes.done() > 0);
}

}  // namespace

int main(int count, char** arguments) { return peerq::crash::run_soak("fuzz", run, count, arguments); }
