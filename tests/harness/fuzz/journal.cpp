// A fuzzer cannot guess checksums, so the input is used twice: as the bytes of a frame, and as a script that
// writes valid frames and then damages the file.

#include <sys/mman.h>

#include <algorithm>
#include <array>
#include <string>
#include <utility>
#include <vector>

#include "adapters/storage/journal/journal_reader.hpp"
#include "harness/fuzz/fuzz.hpp"

namespace peerq::test {

namespace {

using storage::journal_block;

constexpr storage::JournalMark fuzzed_mark{
    .id = 7, .sequence = 1, .offset = 4 * journal_block, .durable_end = 1, .file_size = journal_block};
constexpr std::size_t fuzzed_journal_size = 16 * journal_block;

class JournalScript {
 public:
  explicit JournalScript(Bytes input) : input_(input) {
    storage::write_first_block(fuzzed_mark.id, std::span(file_).first(journal_block));
  }

  /// The reader must refuse the file or find all frames. It may miss the last ones only if they are damaged.
  void run() {
    for (std::size_t count = take() % 16; count > 0 && append_frame(); --count) {
    }
    const std::vector<std::byte> intact = file_;
    for (std::size_t count = take() % 4; count > 0; --count) damage();
    const storage::JournalFile file("journal", storage::Descriptor(::memfd_create("journal", MFD_CLOEXEC)));
    file.write(0, file_).value();
    const auto scan = storage::scan_journal(file, fuzzed_mark, storage::JournalIndex({}, journal_block));
    if (!scan) {
      PEERQ_ASSERT(scan.error() == errc::corrupt && file_ != intact);
      return;
    }
    const std::size_t found = scan->ring.end_sequence() - fuzzed_mark.sequence;
    PEERQ_ASSERT(found <= frames_.size());
    for (std::size_t i = found; i < frames_.size(); ++i) {
      // Only the header of a later frame is evidence.
      const std::size_t size = i == found ? frames_[i].size : storage::frame_header_size;
      PEERQ_ASSERT(frames_[i].offset + size > file_.size() ||
                   !equal(Bytes(file_).subspan(frames_[i].offset, size),
                          Bytes(intact).subspan(frames_[i].offset, size)));
    }
    for (std::uint32_t shard = 0; shard < storage::durable_shards; ++shard) {
      const LogIndex last = found == 0 ? LogIndex(0) : frames_[found - 1].lasts[shard];
      PEERQ_ASSERT(scan->index.state(ShardId(shard)).last == last);
      for (const storage::RecordPlace& place : scan->index.records(ShardId(shard)))
        PEERQ_ASSERT(storage::read_journal_records(file, ShardId(shard), {&place, 1}).value().size() == 1);
    }
  }

 private:
  using Lasts = std::array<LogIndex, storage::durable_shards>;
  struct Frame {
    std::size_t offset = 0;
    std::size_t size = 0;
    /// The end of each shard's log after this frame.
    Lasts lasts;
  };

  /// The next byte of the input; 0 after its end.
  std::size_t take() {
    if (input_.empty()) return 0;
    return std::to_integer<std::size_t>(std::exchange(input_, input_.subspan(1)).front());
  }

  port::LogWrite make_write() {
    port::LogWrite write;
    write.shard = ShardId(static_cast<std::uint32_t>(take() % storage::durable_shards));
    LogIndex& last = lasts_[write.shard.value];
    LogIndex& trimmed = trimmed_[write.shard.value];
    const std::size_t choices = take();
    if ((choices & 1) != 0 && last > trimmed) write.cut_from = std::exchange(last, LogIndex(last.value - 1));
    for (std::size_t count = (choices >> 3) % 4; count > 0; --count) {
      last = next(last);
      write.records.push_back({last, Term(1), port::EntryType::command,
                               SharedBytes::copy(as_bytes(std::string(take() * 16, 'r')))});
    }
    if ((choices & 2) != 0) write.hard = port::HardState{Term(take()), PeerId(1)};
    if ((choices & 4) != 0) write.snapshot = port::SnapshotMeta{trimmed = last, Term(1), LogIndex(1), "c", 0};
    return write;
  }

  /// Returns false if the journal is full.
  bool append_frame() {
    std::vector<port::LogWrite> writes(take() % 3);
    std::ranges::generate(writes, [this] { return make_write(); });
    const std::size_t size = storage::frame_size(writes);
    const auto offset = ring_.place(size, file_.size());
    if (!offset) return false;
    storage::FrameContents contents;
    storage::write_frame({fuzzed_mark.id, ring_.end_sequence(), *offset}, file_.size(), writes,
                         std::span(file_).subspan(*offset, size), contents);
    ring_.push(*offset, size);
    frames_.push_back({*offset, size, lasts_});
    return true;
  }

  void damage() {
    const std::size_t kind = take() % 4;
    const std::size_t blocks = file_.size() / journal_block;
    if (blocks == 0) return;
    std::byte* const block = file_.data() + take() % blocks * journal_block;
    if (kind == 0) {
      const std::size_t at = take();
      block[at] ^= static_cast<std::byte>(take());
    } else if (kind == 1) {
      std::fill_n(block + take() % 8 * 512, 512, std::byte{0});
    } else if (kind == 2) {
      std::memmove(block, file_.data() + take() % blocks * journal_block, journal_block);
    } else {
      file_.resize(static_cast<std::size_t>(block - file_.data()));
    }
  }

  Bytes input_;
  std::vector<std::byte> file_ = std::vector<std::byte>(fuzzed_journal_size);
  storage::JournalRing ring_{fuzzed_mark.sequence, fuzzed_mark.offset};
  Lasts lasts_{};
  Lasts trimmed_{};
  std::vector<Frame> frames_;
};

}  // namespace

void fuzz_journal(Bytes input) {
  const storage::FrameAddress address{fuzzed_mark.id, fuzzed_mark.sequence, fuzzed_mark.offset};
  (void)storage::read_frame_header(address.journal_id, address.offset, input);
  storage::FrameContents contents;
  if (storage::read_frame_contents(address, input, contents)) {
    for (const storage::RecordPlace& place : contents.records)
      PEERQ_ASSERT(place.offset + place.size <= address.offset + input.size());
    storage::JournalIndex index({}, journal_block);
    if (index.apply(contents)) PEERQ_ASSERT(index.record_bytes() <= input.size());
  }
  JournalScript(input).run();
}

}  // namespace peerq::test
