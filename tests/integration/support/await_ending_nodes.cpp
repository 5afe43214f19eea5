// Lets the nodes that a test has destroyed stop before the program exits.
//
// On a busy machine a node's destructor returns before its threads are joined. ThreadSanitizer reports those
// that remain at exit as leaked.

#include <catch2/reporters/catch_reporter_event_listener.hpp>
#include <catch2/reporters/catch_reporter_registrars.hpp>

#include "api/ending_nodes.hpp"
#include "support/eventually.hpp"

namespace {

class AwaitEndingNodes : public Catch::EventListenerBase {
 public:
  using EventListenerBase::EventListenerBase;

  void testRunEnded(const Catch::TestRunStats& /*stats*/) override {
    (void)peerq::test::eventually([] { return !peerq::detail::EndingNodes::any(); });
  }
};

}  // namespace

CATCH_REGISTER_LISTENER(AwaitEndingNodes)
