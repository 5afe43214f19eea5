#include "tools/peerq/bridge/shell_command.hpp"

#include <signal.h>

#include <fcntl.h>
#include <fmt/format.h>
#include <poll.h>
#include <spawn.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <optional>
#include <system_error>
#include <thread>

namespace peerq::tool {

namespace {

[[noreturn]] void fail_to_start_shell(int error) {
  throw std::system_error(error, std::generic_category(), "cannot start the command");
}

/// Owns a descriptor that connects the command with this process.
class ShellDescriptor {
 public:
  explicit ShellDescriptor(int number) : number_(number) {
    if (number < 0) fail_to_start_shell(errno);
  }
  ShellDescriptor(const ShellDescriptor&) = delete;
  ShellDescriptor& operator=(const ShellDescriptor&) = delete;
  ~ShellDescriptor() { ::close(number_); }

  int number() const noexcept { return number_; }

 private:
  const int number_;
};

/// Leaves the file's position at its beginning.
void write_shell_input(int file, std::string_view input) {
  for (std::size_t done = 0; done < input.size();) {
    const ssize_t count = ::pwrite(file, input.data() + done, input.size() - done, static_cast<off_t>(done));
    if (count < 0) fail_to_start_shell(errno);
    done += static_cast<std::size_t>(count);
  }
}

/// The shell and its descendants. Only the destructor reaps the shell, so that the id of the process group
/// cannot be reused while signals are sent to it.
class ShellProcess {
 public:
  ShellProcess(std::string text, int input, int output) {
    ::signal(SIGCHLD, SIG_DFL);  // if our parent ignored it, the kernel would reap the shell
    posix_spawn_file_actions_t files;
    posix_spawn_file_actions_init(&files);
    int error = posix_spawn_file_actions_adddup2(&files, input, STDIN_FILENO);
    if (error == 0) error = posix_spawn_file_actions_adddup2(&files, output, STDOUT_FILENO);
    posix_spawnattr_t attributes;
    posix_spawnattr_init(&attributes);
    sigset_t signals;
    sigemptyset(&signals);
    posix_spawnattr_setsigmask(&attributes, &signals);
    sigfillset(&signals);
    posix_spawnattr_setsigdefault(&attributes, &signals);
    posix_spawnattr_setflags(&attributes,
                             POSIX_SPAWN_SETSID | POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF);
    std::string name = "sh";
    std::string flag = "-c";
    const std::array<char*, 4> arguments{name.data(), flag.data(), text.data(), nullptr};
    if (error == 0) error = posix_spawn(&id_, "/bin/sh", &files, &attributes, arguments.data(), environ);
    posix_spawnattr_destroy(&attributes);
    posix_spawn_file_actions_destroy(&files);
    if (error != 0) fail_to_start_shell(error);
  }
  ShellProcess(const ShellProcess&) = delete;
  ShellProcess& operator=(const ShellProcess&) = delete;
  ~ShellProcess() {
    signal_group(SIGKILL);
    ::waitpid(id_, nullptr, 0);
    // Process 1 inherits the shell's descendants, and nobody else reaps them. It does not wait for those that
    // it has no right to kill, because they may never end.
    while (::kill(-id_, 0) == 0) {
      if (::waitpid(-id_, nullptr, 0) < 0 && errno != EINTR) break;
    }
  }

  void signal_group(int number) const noexcept { ::kill(-id_, number); }

  /// How the shell has ended; empty while it runs.
  std::string ending() const {
    siginfo_t info{};
    ::waitid(P_PID, static_cast<id_t>(id_), &info, WEXITED | WNOHANG | WNOWAIT);
    if (info.si_pid == 0) return {};
    if (info.si_code == CLD_EXITED) return fmt::format("exited with status {}", info.si_status);
    return fmt::format("was ended by signal {}", info.si_status);
  }

 private:
  pid_t id_ = 0;
};

/// Splits the command's output into lines, in bounded memory.
class ShellOutput {
 public:
  ShellOutput(int pipe, const ShellCommand& command) : pipe_(pipe), command_(command) {}

  /// Whether every process has closed the output.
  bool is_closed() const noexcept { return is_closed_; }

  /// Waits briefly for output, and passes on the complete lines.
  void poll() {
    if (is_closed_) return std::this_thread::sleep_for(std::chrono::milliseconds(2));
    pollfd event{.fd = pipe_, .events = POLLIN, .revents = 0};
    if (::poll(&event, 1, 50) != 1) return;
    is_closed_ = read_available() == 0;
  }

  /// Passes on the rest. It does not wait for the end of the pipe, which a daemon may have inherited.
  void finish() {
    read_available();
    if (!line_.empty()) command_.on_line(line_);
  }

 private:
  std::size_t read_available() {
    int available = 0;
    if (::ioctl(pipe_, FIONREAD, &available) != 0 || available == 0) return 0;
    std::string bytes(static_cast<std::size_t>(available), '\0');
    const ssize_t count = ::read(pipe_, bytes.data(), bytes.size());
    bytes.resize(static_cast<std::size_t>(std::max<ssize_t>(count, 0)));
    for (const char byte : bytes) {
      if (byte == '\n') {
        command_.on_line(line_);
        line_.clear();
      } else if (line_.size() < command_.line_max) {
        line_ += byte;
      }
    }
    return bytes.size();
  }

  const int pipe_;
  const ShellCommand& command_;
  /// The beginning of a line whose end has not been read.
  std::string line_;
  bool is_closed_ = false;
};

/// The shell usually dies of SIGTERM before its children, so this also waits for the output to close.
void interrupt_shell(const ShellProcess& process, ShellOutput& output) {
  process.signal_group(SIGTERM);
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::milliseconds(500);
  while (std::chrono::steady_clock::now() < deadline) {
    if (output.is_closed() && !process.ending().empty()) return;
    output.poll();
  }
}

}  // namespace

std::string run_shell_command(const ShellCommand& command, const std::stop_token& stop) {
  // Unlike a pipe, a file in memory never blocks its writer, and is complete even if this process is killed.
  const ShellDescriptor input(::memfd_create("peerq-batch", MFD_CLOEXEC));
  write_shell_input(input.number(), command.input);
  std::array<int, 2> ends{};
  if (::pipe2(ends.data(), O_CLOEXEC) != 0) fail_to_start_shell(errno);
  const ShellDescriptor read_end(ends[0]);
  std::optional<ShellDescriptor> write_end(std::in_place, ends[1]);
  const ShellProcess process(std::string(command.text), input.number(), write_end->number());
  write_end.reset();

  ShellOutput output(read_end.number(), command);
  std::string ending;
  while (ending.empty() && !stop.stop_requested()) {
    output.poll();
    ending = process.ending();
  }
  if (ending.empty()) {
    interrupt_shell(process, output);
    ending = "did not finish in time";
  }
  output.finish();
  return ending;
}

}  // namespace peerq::tool
