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

class RecordedLog : public Observer {
 public:
  void log(LogLevel level, std::string_view line) noexcept override {
    const std::lock_guard lock(mutex_);
    lines_.emplace_back(level, line);
  }

  /// The number of lines of this level that contain `text`.
  std::ptrdiff_t count(LogLevel level, std::string_view text) const {
    const std::lock_guard lock(mutex_);
    return std::count_if(lines_.begin(), lines_.end(),
                         [&](const auto& line) { return line.first == level && line.second.contains(text); });
  }

  /// The lines of this level and above, each with its line feed.
  std::string text(LogLevel least = LogLevel::debug) const {
    const std::lock_guard lock(mutex_);
    std::string joined;
    for (const auto& [level, line] : lines_) {
      if (level >= least) joined.append(line).append("\n");
    }
    return joined;
  }
  std::string warnings() const { return text(LogLevel::warning); }
  bool has(std::string_view part) const { return text().contains(part); }

  /// Forgets all lines, and returns those that begin with `prefix`.
  std::vector<std::string> take(std::string_view prefix) {
    const std::lock_guard lock(mutex_);
    std::vector<std::string> taken;
    for (auto& [level, line] : std::exchange(lines_, {})) {
      if (line.starts_with(prefix)) taken.push_back(std::move(line));
    }
    return taken;
  }

 private:
  mutable std::mutex mutex_;
  std::vector<std::pair<LogLevel, std::string>> lines_;
};

}  // namespace peerq::test
