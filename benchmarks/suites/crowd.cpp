#include "benchmarks/suites/crowd.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <thread>

#include "benchmarks/support/exchange.hpp"
#include "benchmarks/support/session.hpp"
#include "support/net/drip.hpp"
#include "support/net/process_facts.hpp"

namespace peerq::bench {

namespace {

/// For everything else that a process has open.
constexpr std::size_t spare_descriptors = 200;

/// False when nothing has changed for as long as a peer may be silent.
bool reaches(const Server& server, std::size_t wanted) {
  std::size_t count = server.connections();
  for (auto since = Clock::now(); count != wanted;) {
    if (Clock::now() - since > silence_max) return false;
    std::this_thread::sleep_for(std::chrono::milliseconds(1));
    const std::size_t now = server.connections();
    if (std::exchange(count, now) != now) since = Clock::now();
  }
  return true;
}

}  // namespace

int run_crowd(const std::string& address, std::size_t size) {
  test::raise_descriptors();
  test::Drip crowd(address, size, test::streamed_login(),
                   test::streamed_send(QueueId(1), std::string(4'000, 'x')));
  // Evenly over the second, as those do that know nothing of each other.
  constexpr std::size_t parts = 1'000;
  constexpr auto pause = std::chrono::microseconds(std::chrono::seconds(1)) / parts;
  auto next = Clock::now();
  do {
    for (std::size_t part = 0; part != parts; ++part) {
      std::this_thread::sleep_until(next += pause);
      crowd.go_on(size / parts);
    }
  } while (crowd.open_count() != 0);
  return 0;
}

Crowd::Crowd(const Server& server, std::size_t size)
    : server_(server),
      program_(std::make_unique<ProgramBeside>(
          self_with({"peer", "crowd", server.addresses().front(), std::to_string(size)}))) {
  if (!reaches(server, size))
    throw CannotMeasure(fmt::format("{} of {} connections are there", server.connections(), size));
}

Crowd::~Crowd() {
  program_.reset();
  reaches(server_, 0);
}

std::size_t crowd_within_limits(std::size_t size) {
  return std::min(size, test::raise_descriptors() - spare_descriptors);
}

}  // namespace peerq::bench
