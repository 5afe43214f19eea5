#pragma once
// Makes one test of each case of the transports' conformance suite, named "<transport>: <case>". A transport
// has a file transport_<name>.cpp with its subject and one TransportTests.

#include <catch2/catch_test_macros.hpp>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "peerq/testkit/transport_conformance.hpp"

namespace peerq::conformance {

class TransportTests {
 public:
  /// `reach` is how much the subject can do besides connecting (docs/contributing/transports.md).
  TransportTests(const std::string& transport, testkit::TransportNeeds reach,
                 testkit::TransportFactory make) {
    for (const auto& one : testkit::transport_cases()) {
      if (one.needs > reach) continue;
      names_.push_back(transport + ": " + std::string(one.name));
      const char* const tags = one.name.starts_with("thousands") ? "[transport][heavy]" : "[transport]";
      tests_.push_back(std::make_unique<Catch::AutoReg>(Catch::Detail::make_unique<Invoker>(one, make),
                                                        CATCH_INTERNAL_LINEINFO, Catch::StringRef(),
                                                        Catch::NameAndTags{names_.back(), tags}));
    }
  }

 private:
  class Invoker final : public Catch::ITestInvoker {
   public:
    Invoker(const testkit::TransportCase& one, testkit::TransportFactory make)
        : case_(one), make_(std::move(make)) {}
    void invoke() const override {
      const auto wrong = case_.run(make_);
      if (wrong) FAIL(*wrong);
      SUCCEED();
    }

   private:
    testkit::TransportCase case_;
    testkit::TransportFactory make_;
  };

  std::vector<std::string> names_;
  std::vector<std::unique_ptr<Catch::AutoReg>> tests_;
};

}  // namespace peerq::conformance
