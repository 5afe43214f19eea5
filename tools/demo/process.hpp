#pragma once
// A child process that runs this same program.

#include <sys/types.h>

#include <optional>
#include <string>
#include <vector>

namespace demo {

class ChildProcess {
 public:
  /// Starts a new instance of this program. Throws std::system_error.
  explicit ChildProcess(const std::vector<std::string>& arguments);
  /// Kills the process if it is still running.
  ~ChildProcess();
  ChildProcess(const ChildProcess&) = delete;
  ChildProcess& operator=(const ChildProcess&) = delete;

  /// Returns the exit status (128 plus the number of a fatal signal), or nullopt while the process runs.
  std::optional<int> ended();
  /// Sends SIGKILL and waits. Returns false if the process had already ended.
  bool kill();

 private:
  pid_t pid_ = -1;
  std::optional<int> status_ = {};
};

}  // namespace demo
