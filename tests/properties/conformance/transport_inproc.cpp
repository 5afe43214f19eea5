// The transports' conformance suite inside one process.
#include "peerq/transports/inproc.hpp"
#include "properties/conformance/transport_tests.hpp"

namespace peerq::conformance {
namespace {

class InprocSubject final : public testkit::TransportSubject {
 public:
  port::Transport& listening() override { return *transport_; }
  std::string address() override { return "inproc://conformance-" + std::to_string(++addresses_); }

 private:
  std::shared_ptr<port::Transport> transport_ = make_inproc_transport();
  int addresses_ = 0;
};

const TransportTests inproc_tests("inproc", testkit::TransportNeeds::connections,
                                  [] { return std::make_unique<InprocSubject>(); });

}  // namespace
}  // namespace peerq::conformance
