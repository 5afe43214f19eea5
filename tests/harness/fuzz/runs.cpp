#include <string>

#include "adapters/storage/runs/run_filter.hpp"
#include "adapters/storage/runs/run_format.hpp"
#include "adapters/storage/runs/run_merge.hpp"
#include "harness/fuzz/fuzz.hpp"
#include "peerq/base/assert.hpp"

namespace peerq::test {

void fuzz_runs(Bytes input) {
  if (auto manifest = storage::RunManifest::decode(input)) {
    PEERQ_ASSERT(manifest->encode() == as_text(input));
    const std::uint64_t next_id = manifest->next_id;
    storage::plan_merges(*manifest);
    const bool has_wrapped = manifest->next_id < next_id;
    PEERQ_ASSERT(has_wrapped || storage::RunManifest::decode(as_bytes(manifest->encode())) == manifest);
  }
  if (const auto key = storage::RunPartKey::decode(input)) PEERQ_ASSERT(key->encode() == as_text(input));

  std::string_view block = as_text(input);
  std::string rewritten;
  while (const auto entry = storage::RunEntry::take(block)) {
    if (entry->size() > storage::RunEntry::size_max) break;
    entry->append_to(rewritten);
  }
  PEERQ_ASSERT(as_text(input).starts_with(rewritten));

  const storage::RunFilter filter(1, 0, input);
  if (filter.is_valid()) (void)filter.test(storage::RunFilter::hash(as_text(input)));
}

}  // namespace peerq::test
