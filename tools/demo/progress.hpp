#pragma once
// The progress display: one updating line on a terminal, and a few lines otherwise.

#include <cstdint>

namespace demo {

struct Counts {
  std::uint64_t acknowledged = 0;
  std::uint64_t processed = 0;

  friend bool operator==(const Counts&, const Counts&) = default;
};

class Progress {
 public:
  explicit Progress(std::uint64_t records);

  void show(const Counts& counts);
  /// Ends the updating line, so that other output can follow.
  void pause();

 private:
  std::uint64_t records_;
  bool terminal_;
  bool line_open_ = false;
  std::uint64_t quarters_shown_ = 0;
};

}  // namespace demo
