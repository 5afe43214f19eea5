// The main function of every suite.

#include <catch2/catch_session.hpp>
#include <catch2/reporters/catch_reporter_event_listener.hpp>
#include <catch2/reporters/catch_reporter_registrars.hpp>
#include <cstdio>
#include <cstdlib>
#include <thread>

namespace {

/// Stops a test that asserts in a thread of its own. Catch2's assertions are for one thread: two at a time
/// abort the program, once in some thousand runs. Pass a thread's result to the test's thread, as std::async
/// does.
class OneThread : public Catch::EventListenerBase {
 public:
  using EventListenerBase::EventListenerBase;

  void assertionStarting(const Catch::AssertionInfo& assertion) override {
    if (std::this_thread::get_id() == thread_) return;
    const auto& line = assertion.lineInfo;
    std::fprintf(stderr, "%s:%zu: an assertion outside the test's own thread\n", line.file, line.line);
    std::abort();
  }

 private:
  std::thread::id thread_ = std::this_thread::get_id();
};

}  // namespace

CATCH_REGISTER_LISTENER(OneThread)

int main(int argc, char** argv) {
  Catch::Session session;
  // ctest runs the sources of the quick set in another program, and excludes them here by these tags.
  session.configData().filenamesAsTags = true;
  return session.run(argc, argv);
}
