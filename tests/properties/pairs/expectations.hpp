#pragma once
// The five expectations that open docs/manual/reference/guarantees.md, and their exceptions. They say what a
// user would assume without reading the rules, and share nothing with the reference model.

#include <span>
#include <string>
#include <vector>

#include "properties/pairs/trial.hpp"

namespace peerq::test::pairs {

enum class Expectation : std::uint8_t { delivered, not_early, no_attempt_used, independent, worker_lasts };

struct Violation {
  Expectation expectation;
  std::string text;
  /// Null if it concerns no single job.
  const Job* job = nullptr;
};

std::vector<Violation> violations_of(const Record& record);

struct KnownException {
  /// The rule of the semantics, and why it stands.
  const char* reason;
  bool (*covers)(const Record&, const Violation&);
};

std::span<const KnownException> known_exceptions();

}  // namespace peerq::test::pairs
