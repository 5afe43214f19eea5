#include "support/net/child.hpp"

#include <fcntl.h>
#include <signal.h>
#include <unistd.h>

#include <chrono>
#include <fstream>
#include <iterator>
#include <stdexcept>

namespace peerq::test {

Child::Child(const std::string& directory, const std::string& name, std::vector<std::string> command)
    : log_(directory + "/" + name + ".log") {
  std::vector<char*> arguments;
  for (std::string& word : command) arguments.push_back(word.data());
  arguments.push_back(nullptr);
  // The child makes system calls only, so other threads of this process do no harm.
  process_ = crash::start_fork([&] {
    const int log = ::open(log_.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    if (::dup2(log, 1) == 1 && ::dup2(log, 2) == 2 && ::chdir(directory.c_str()) == 0)
      ::execv(arguments[0], arguments.data());
    return 127;
  });
}

Child::~Child() {
  if (process_ == 0) return;
  crash::kill_hard(process_);
  crash::wait_for(process_);
}

void Child::signal(int number) const {
  if (process_ != 0) ::kill(process_, number);
}

std::optional<crash::Ended> Child::ended() {
  if (process_ != 0) {
    ended_ = crash::wait_for(process_, std::chrono::milliseconds(0));
    if (ended_) process_ = 0;
  }
  return ended_;
}

std::string Child::finish() {
  if (process_ != 0) ended_ = crash::wait_for(process_, std::chrono::minutes(5));
  if (!ended_) throw std::runtime_error("a process does not end; see " + log_);
  process_ = 0;
  if (!ended_->clean()) throw std::runtime_error("a process ended with " + ended_->text() + "; see " + log_);
  std::ifstream log(log_);
  return {std::istreambuf_iterator<char>(log), {}};
}

void Child::stop() {
  signal(SIGTERM);
  finish();
}

}  // namespace peerq::test
