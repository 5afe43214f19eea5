#pragma once

#include <chrono>
#include <stdexcept>
#include <string>
#include <thread>

namespace compatibility {

/// Polls `condition`; throws after a minute.
template <class Condition>
void wait_until(const std::string& what, Condition condition) {
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::minutes(1);
  while (!condition()) {
    if (std::chrono::steady_clock::now() > deadline)
      throw std::runtime_error("timed out waiting until " + what);
    std::this_thread::sleep_for(std::chrono::milliseconds(10));
  }
}

}  // namespace compatibility
