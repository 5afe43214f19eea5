#pragma once
// An observer that collects warnings and errors.

#include <mutex>
#include <string>
#include <string_view>

#include "peerq/observer.hpp"

namespace peerq::test {

class WarningLog final : public Observer {
 public:
  void log(LogLevel level, std::string_view line) noexcept override {
    const std::lock_guard lock(mutex_);
    if (level >= LogLevel::warning) lines_.append(line).append("\n");
  }
  std::string warnings() {
    const std::lock_guard lock(mutex_);
    return lines_;
  }

 private:
  std::mutex mutex_;
  std::string lines_;
};

}  // namespace peerq::test
