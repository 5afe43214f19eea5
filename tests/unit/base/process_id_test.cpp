// The cached process id, in real child processes.
#include "os/process_id.hpp"

#include <sys/wait.h>
#include <unistd.h>

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>

TEST_CASE("a child has its own process id, even if no handler of fork has run") {
  const bool runs_handlers = GENERATE(true, false);
  REQUIRE(peerq::os::process_id() == ::getpid());
  const pid_t child = runs_handlers ? ::fork() : ::_Fork();
  if (child == 0) ::_exit(peerq::os::process_id() == ::getpid() ? 0 : 1);
  int status = -1;
  REQUIRE(::waitpid(child, &status, 0) == child);
  CHECK(status == 0);
  CHECK(peerq::os::process_id() == ::getpid());
}
