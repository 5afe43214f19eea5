// With program/wall_clock.cpp, a library for LD_PRELOAD that gives the tool the clock of the golden files.

#include "program/wall_clock.hpp"

namespace {

__attribute__((constructor)) void set_clock_at_start() {
  compatibility::set_wall_clock(compatibility::read_at);
}

}  // namespace
