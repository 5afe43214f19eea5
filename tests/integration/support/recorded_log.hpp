#pragma once
// An observer that records log lines from any thread.

#include <algorithm>
#include <cstddef>
#include <mutex>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "peerq/observer.hpp"

namespace peerq::test {

class RecordedLog final : public Observer {
 public:
  void log(LogLevel level, std::string_view line) noexcept override {
    const std::lock_guard lock(mutex_);
    lines_.emplace_back(level, line);
  }

  /// The number of lines of this level that contain `text`.
  std::ptrdiff_t count(LogLevel level, std::string_view text) const {
    const std::lock_guard lock(mutex_);
    return std::count_if(lines_.begin(), lines_.end(), [&](const auto& line) {
      return line.first == level && line.second.find(text) != std::string::npos;
    });
  }

 private:
  mutable std::mutex mutex_;
  std::vector<std::pair<LogLevel, std::string>> lines_;
};

}  // namespace peerq::test
