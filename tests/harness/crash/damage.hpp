#pragma once
// Ways to corrupt the files of an image.

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "harness/crash/crash_disk.hpp"

namespace peerq::crash {

/// Files by path, to be changed at will.
using DamagedFiles = std::map<std::string, std::string>;

/// **Thread** one at a time. The trace outlives it.
class Damage {
 public:
  explicit Damage(const Trace& trace);

  /// Corrupts one file and returns a description that starts with the kind. `position` is the current trace
  /// position. Spares the journal's newest frame, whose loss is indistinguishable from a torn write. Its
  /// padding may be changed, but not cut off.
  std::string inflict(DamagedFiles& files, std::uint64_t position, test::Random& random) const;

 private:
  struct OldPage {
    std::uint64_t record = 0;
    std::uint64_t offset = 0;
    std::string_view data;
  };

  std::string change(const std::string& path, std::string& bytes, std::uint64_t position,
                     test::Random& random) const;
  std::string flip_bits(std::string& bytes, test::Random& random) const;
  std::string zero(std::string& bytes, test::Random& random) const;
  std::string swap_pages(std::string& bytes, test::Random& random) const;
  std::string cut(std::string& bytes, test::Random& random) const;
  std::string scribble(std::string& bytes, test::Random& random) const;
  std::string make_stale(const std::string& path, std::string& bytes, std::uint64_t position,
                         test::Random& random) const;

  /// Whole pages that were written, by path.
  std::map<std::string, std::vector<OldPage>> old_pages_;
};

}  // namespace peerq::crash
