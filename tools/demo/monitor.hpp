#pragma once
// Monitors the progress of the child processes, and handles Ctrl-C.

#include <cstdint>
#include <functional>

#include "progress.hpp"
#include "workspace.hpp"

namespace demo {

class Monitor {
 public:
  Monitor(const Workspace& workspace, std::uint64_t records);

  /// Returns true once `target` records are acknowledged, or false if `has_ended` is true first. Throws
  /// std::runtime_error if progress stops.
  bool until(std::uint64_t target, const std::function<bool()>& has_ended);
  Counts counts() const;
  /// Call this before printing anything else.
  void pause() { progress_.pause(); }

 private:
  Workspace workspace_;
  Progress progress_;
};

}  // namespace demo
