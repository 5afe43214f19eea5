#include "benchmarks/scale/peer_process.hpp"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <unistd.h>

#include <csignal>
#include <ctime>
#include <fstream>
#include <new>
#include <utility>

#include "benchmarks/support/session.hpp"
#include "peerq/node.hpp"

namespace peerq::bench::scale {

namespace {

/// Prints the errors that a peer logs, which may explain why a case failed.
class ProblemPrinter final : public Observer {
 public:
  explicit ProblemPrinter(std::string name) : name_(std::move(name)) {}

  void log(LogLevel level, std::string_view line) noexcept override {
    if (level == LogLevel::error) fmt::print(stderr, "{}: {}\n", name_, line);
  }

 private:
  std::string name_;
};

std::string meter_path(const std::filesystem::path& directory) { return directory.string() + ".meter"; }

std::shared_ptr<Meter> create_meter(const std::string& path, const PeerSettings& settings) {
  const int file = ::open(path.c_str(), O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
  if (file < 0) throw CannotMeasure("cannot create " + path);
  void* const memory = ::ftruncate(file, sizeof(Meter)) == 0
                           ? ::mmap(nullptr, sizeof(Meter), PROT_READ | PROT_WRITE, MAP_SHARED, file, 0)
                           : MAP_FAILED;
  ::close(file);
  if (memory == MAP_FAILED) throw CannotMeasure("cannot map " + path);
  return {new (memory) Meter{.log_bytes_per_second = settings.log_bytes_per_second},
          [](Meter* meter) { ::munmap(meter, sizeof(Meter)); }};
}

std::vector<std::string> peer_command(const std::filesystem::path& directory, const std::string& address,
                                      const std::vector<std::string>& members, const PeerSettings& settings) {
  auto words =
      self_with({"scale-peer", directory.string(), std::to_string(settings.max_disk_bytes), address});
  words.insert(words.end(), members.begin(), members.end());
  if (!settings.is_metered) return words;
  const auto library = std::filesystem::path(words.front()).replace_filename("libpeerq_bench_meter.so");
  words.insert(words.begin(), {"env", "LD_PRELOAD=" + library.string(),
                               fmt::format("{}={}", meter_variable, meter_path(directory))});
  return words;
}

}  // namespace

PeerProcess::PeerProcess(std::filesystem::path directory, const std::string& address,
                         const std::vector<std::string>& members, const PeerSettings& settings)
    : directory_(std::move(directory)),
      meter_(create_meter(meter_path(directory_), settings)),
      program_(peer_command(directory_, address, members, settings)) {}

PeerUsage PeerProcess::usage() const {
  clockid_t clock = 0;
  timespec used{};
  if (::clock_getcpuclockid(program_.process(), &clock) != 0 || ::clock_gettime(clock, &used) != 0)
    throw CannotMeasure("cannot read the processor time of the peer in " + directory_.string());
  return {.cpu_seconds = static_cast<double>(used.tv_sec) + static_cast<double>(used.tv_nsec) / 1e9,
          .log_bytes = static_cast<double>(meter_->log_bytes),
          .network_bytes = static_cast<double>(meter_->network_bytes)};
}

double PeerProcess::status(const std::string& field) const { return proc_field("status", field); }

double PeerProcess::written_bytes() const { return proc_field("io", "write_bytes"); }

double PeerProcess::proc_field(const char* name, const std::string& field) const {
  std::ifstream file(fmt::format("/proc/{}/{}", program_.process(), name));
  for (std::string line; std::getline(file, line);) {
    if (line.starts_with(field + ":")) return std::stod(line.substr(field.size() + 1));
  }
  throw CannotMeasure(fmt::format("the peer in {} reports no {}", directory_.string(), field));
}

int run_scale_peer(const std::vector<std::string>& arguments) {
  ::prctl(PR_SET_PDEATHSIG, SIGKILL);
  const ClusterOptions cluster{
      .address = arguments.at(2), .peers = {arguments.begin() + 3, arguments.end()}, .insecure = true};
  const Node node = Node::open({.data_dir = arguments.at(0),
                                .max_disk_bytes = std::stoull(arguments.at(1)),
                                .observer = std::make_shared<ProblemPrinter>(cluster.address),
                                .cluster = cluster,
                                .trim_heap = true})
                        .value();
  for (;;) ::pause();
}

}  // namespace peerq::bench::scale
