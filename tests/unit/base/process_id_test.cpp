// The cached process id, in real child processes.
#include "os/process_id.hpp"

#include <sys/wait.h>
#include <unistd.h>

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <thread>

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

TEST_CASE("a thread that forks is the main thread of the child") {
  CHECK(peerq::os::is_main_thread());
  bool is_main_in_parent = true;
  int status = -1;
  std::thread([&] {
    is_main_in_parent = peerq::os::is_main_thread();
    const pid_t child = ::fork();
    if (child == 0) ::_exit(peerq::os::is_main_thread() ? 0 : 1);
    ::waitpid(child, &status, 0);
  }).join();
  CHECK_FALSE(is_main_in_parent);
  CHECK(status == 0);
}
