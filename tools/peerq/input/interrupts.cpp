#include "tools/peerq/input/interrupts.hpp"

#include <unistd.h>

#include <atomic>
#include <csignal>
#include <cstdlib>
#include <initializer_list>

namespace peerq::tool {

namespace {

std::atomic<bool> interrupt_has_arrived = false;

void note_interrupt(int signal) {
  interrupt_has_arrived = true;
  use_default_action(signal);
}

void exit_as_if_killed(int signal) { std::_Exit(128 + signal); }

}  // namespace

void use_default_action(int signal) noexcept {
  std::signal(signal, ::getpid() == 1 ? &exit_as_if_killed : SIG_DFL);
}

void let_interrupts_end_process() noexcept {
  for (const int signal : {SIGINT, SIGTERM}) {
    struct sigaction inherited{};
    ::sigaction(signal, nullptr, &inherited);
    if (inherited.sa_handler != SIG_IGN) use_default_action(signal);
  }
}

void catch_interrupts() {
  struct sigaction action{};
  action.sa_handler = &note_interrupt;
  action.sa_flags = SA_RESTART;
  for (const int signal : {SIGINT, SIGTERM}) ::sigaction(signal, &action, nullptr);
}

void stop_catching_interrupts() {
  for (const int signal : {SIGINT, SIGTERM}) use_default_action(signal);
}

bool was_interrupted() { return interrupt_has_arrived; }

}  // namespace peerq::tool
