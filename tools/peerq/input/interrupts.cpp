#include "tools/peerq/input/interrupts.hpp"

#include <atomic>
#include <csignal>
#include <initializer_list>

namespace peerq::tool {

namespace {

std::atomic<bool> interrupt_has_arrived = false;

void set_interrupt_handler(void (*handler)(int)) {
  struct sigaction action {};
  action.sa_handler = handler;
  action.sa_flags = SA_RESETHAND | SA_RESTART;
  for (const int signal : {SIGINT, SIGTERM}) ::sigaction(signal, &action, nullptr);
}

}  // namespace

void catch_interrupts() {
  set_interrupt_handler([](int) { interrupt_has_arrived = true; });
}

void stop_catching_interrupts() { set_interrupt_handler(SIG_DFL); }

bool was_interrupted() { return interrupt_has_arrived; }

}  // namespace peerq::tool
