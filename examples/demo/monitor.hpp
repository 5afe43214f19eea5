#pragma once
// Looks on while the others work: how far they are, whether somebody presses Ctrl-C.

#include <cstdint>
#include <functional>

#include "progress.hpp"
#include "workspace.hpp"

namespace demo {

class Monitor {
 public:
  Monitor(const Workspace& workspace, std::uint64_t records);

  /// Waits until `enough` records are acknowledged (true), or `has_ended` says that all work is done (false).
  /// Throws std::runtime_error when nothing moves any more.
  bool until(std::uint64_t target, const std::function<bool()>& has_ended);
  Counts counts() const;
  /// Something else is to be printed.
  void pause() { progress_.pause(); }

 private:
  Workspace workspace_;
  Progress progress_;
};

}  // namespace demo
