#include "adapters/wire/peer_envelopes.hpp"

#include <algorithm>
#include <limits>

#include "adapters/wire/cluster_fields.hpp"
#include "adapters/wire/protocol_reading.hpp"
#include "adapters/wire/segment.hpp"
#include "peerq/base/assert.hpp"
#include "peerq/port/framing.hpp"

namespace peerq::wire {

using schema::Word;

/// All fields but `term`, which the `Word` has.
template <ReaderOf<Word::Offer> In, class Out>
void map_fields(auto io, auto& offer) {
  io.field(&In::getStream, &Out::setStream, offer.stream);
  io.field(&In::getBytes, &Out::setBytes, offer.bytes);
  io.field(&In::getIndex, &Out::setIndex, offer.meta.index);
  io.field(&In::getIndexTerm, &Out::setIndexTerm, offer.meta.term);
  io.field(&In::getGeneration, &Out::setGeneration, offer.meta.generation);
  io.field(&In::getConfigurationIndex, &Out::setConfigurationIndex, offer.meta.configuration_index);
  io.even_empty().blob(&In::getConfiguration, &Out::initConfiguration, offer.meta.configuration);
}

template <ReaderOf<Word::Standing> In, class Out>
void map_fields(auto io, auto& report) {
  io.blob(&In::getZone, &Out::initZone, report.zone);
  io.field(&In::getRound, &Out::setRound, report.round);
  io.field(&In::getClusterVersion, &Out::setClusterVersion, report.cluster_version);
  io.field(&In::getIsNew, &Out::setIsNew, report.is_new);
  io.field(&In::getListsItself, &Out::setListsItself, report.lists_itself);
  io.field(&In::getAwaitsTakeover, &Out::setAwaitsTakeover, report.awaits_takeover);
  io.field(&In::getMayLead, &Out::setMayLead, report.may_lead);
  io.field(&In::getEntryVersion, &Out::setEntryVersion, report.entry_version);
  io.field(&In::getComparedAt, &Out::setComparedAt, report.compared_at);
  io.field(&In::getDigestHigh, &Out::setDigestHigh, report.digest.high);
  io.field(&In::getDigestLow, &Out::setDigestLow, report.digest.low);
  io.field(&In::getAgreed, &Out::setAgreed, report.is_agreed);
  io.field(&In::getFull, &Out::setFull, report.is_full);
  io.field(&In::getIdle, &Out::setIdle, report.is_idle);
  io.field(&In::getReplicated, &Out::setReplicated, report.is_replicated);
  io.field(&In::getWallMs, &Out::setWallMs, report.wall);
  map_problem<In, Out>(io, report.problem);
  io.field(&In::getTerm, &Out::setTerm, report.term);
  io.field(&In::getLast, &Out::setLast, report.last);
  io.field(&In::getAcknowledged, &Out::setAcknowledged, report.acknowledged);
  if (io.has(&In::hasView, report.view)) io.nested(&In::getView, &Out::initView, *report.view);
  if (!io.flag(&In::getHasDisk, &Out::setHasDisk, report.disk)) return;
  io.field(&In::getWriteMs, &Out::setWriteMs, report.disk->write_ms);
  io.field(&In::getRoomMib, &Out::setRoomMib, report.disk->room_mib);
  io.field(&In::getDiskSlow, &Out::setDiskSlow, report.disk->is_slow);
  io.field(&In::getDiskLow, &Out::setDiskLow, report.disk->is_low);
}

namespace {

/// Records and words take more room in memory than in a frame, empty ones most of all. A head of this size
/// has 250,000 of them.
constexpr std::size_t head_words_max = 4 * 1024 * 1024 / word_size;

std::uint32_t payload_size(const SharedBytes& bytes) {
  PEERQ_ASSERT(bytes.size() <= std::numeric_limits<std::uint32_t>::max());
  return static_cast<std::uint32_t>(bytes.size());
}

/// Writes each thing that a word can be.
struct WordWriter {
  Word::Builder to;

  void operator()(const port::PeerMessage& message) {
    to.setTerm(message.term.value);
    std::visit(*this, message.body);
  }
  void operator()(const port::AppendEntries& append) {
    auto out = to.initAppend();
    out.setPrevious(append.previous.value);
    out.setPreviousTerm(append.previous_term.value);
    out.setCommitted(append.committed.value);
    if (append.records.empty()) return;
    auto records = out.initRecords(list_size(append.records));
    LogIndex index = append.previous;
    for (unsigned i = 0; i < records.size(); ++i) {
      const port::LogRecord& record = append.records[i];
      index = next(index);
      PEERQ_ASSERT(record.index == index);
      records[i].setTerm(record.term.value);
      records[i].setType(static_cast<std::uint8_t>(record.type));
      records[i].setBytes(payload_size(record.body));
    }
  }
  void operator()(const port::AppendResult& result) {
    auto out = to.initAppended();
    out.setLast(result.last.value);
    out.setRejected(result.rejected.value);
  }
  void operator()(const port::RequestVote& vote) {
    auto out = to.initVote();
    out.setLast(vote.last.value);
    out.setLastTerm(vote.last_term.value);
    out.setTrial(vote.is_trial);
    out.setDisruptsLeader(vote.disrupts_leader);
  }
  void operator()(const port::VoteResult& result) {
    auto out = to.initVoted();
    out.setGranted(result.granted);
    out.setTrial(result.is_trial);
  }
  void operator()(const port::TimeoutNow& end) {
    auto out = to.initTakeOver();
    out.setLast(end.last.value);
    out.setLastTerm(end.last_term.value);
  }
  void operator()(const port::SnapshotOffer& offer) {
    to.setTerm(offer.term.value);
    write_fields(to.initOffer(), offer);
  }
  void operator()(const port::SnapshotRequest& wanted) {
    auto out = to.initWanted();
    out.setStream(wanted.stream);
    out.setChunk(wanted.chunk);
  }
  void operator()(const port::SnapshotChunk& chunk) {
    auto out = to.initChunk();
    out.setStream(chunk.stream);
    out.setChunk(chunk.chunk);
    out.setBytes(payload_size(chunk.bytes));
  }
  void operator()(const port::StatusReport& report) { write_fields(to.initStanding(), report); }
};

/// A follower keeps an entry for long, and counts only its size. A slice would keep the whole receive buffer
/// in memory, so the entry is copied unless it nearly fills any buffer that its frame can have come in.
SharedBytes take_entry(PayloadReader& payloads, std::size_t size, std::size_t head_words) {
  SharedBytes body = payloads.take(size);
  const std::size_t buffer_size =
      std::max(head_words * word_size + payloads.total_size(), port::FrameSplitter::buffer_size_max);
  if (body.empty() || size >= buffer_size - buffer_size / 8) return body;
  return SharedBytes::copy(body.bytes());
}

port::AppendEntries read_append(Word::Append::Reader from, std::size_t words, PayloadReader& payloads) {
  port::AppendEntries append;
  append.previous = LogIndex(from.getPrevious());
  append.previous_term = Term(from.getPreviousTerm());
  append.committed = LogIndex(from.getCommitted());
  const auto records = from.getRecords();
  require(fits<Word::Record>(records.size(), words), "more records than fit");
  require(append.previous.value <= std::numeric_limits<std::uint64_t>::max() - records.size(),
          "an index out of bounds");
  append.records.reserve(records.size());
  LogIndex index = append.previous;
  for (const auto record : records) {
    const auto type = enumerator(record.getType(), port::EntryType::change, "an unknown type of entry");
    require(type >= port::EntryType::command, "an unknown type of entry");
    index = next(index);
    append.records.push_back(
        {index, Term(record.getTerm()), type, take_entry(payloads, record.getBytes(), words)});
  }
  return append;
}

void read_word(Word::Reader from, std::size_t words, PayloadReader& payloads, port::PeerEnvelope& word) {
  word.shard = ShardId(from.getShard());
  const Term term(from.getTerm());
  const auto message = [&](auto body) { word.what = port::PeerMessage{{}, term, std::move(body)}; };
  switch (from.which()) {
    case Word::APPEND: return message(read_append(from.getAppend(), words, payloads));
    case Word::APPENDED: {
      const auto result = from.getAppended();
      return message(port::AppendResult{LogIndex(result.getLast()), LogIndex(result.getRejected())});
    }
    case Word::VOTE: {
      const auto vote = from.getVote();
      return message(port::RequestVote{LogIndex(vote.getLast()), Term(vote.getLastTerm()), vote.getTrial(),
                                       vote.getDisruptsLeader()});
    }
    case Word::VOTED:
      return message(port::VoteResult{from.getVoted().getGranted(), from.getVoted().getTrial()});
    case Word::TAKE_OVER: {
      const auto end = from.getTakeOver();
      return message(port::TimeoutNow{LogIndex(end.getLast()), Term(end.getLastTerm())});
    }
    case Word::OFFER: {
      auto& offer = word.what.emplace<port::SnapshotOffer>();
      offer.term = term;
      return read_fields(from.getOffer(), {words}, offer);
    }
    case Word::WANTED:
      word.what = port::SnapshotRequest{from.getWanted().getStream(), from.getWanted().getChunk()};
      return;
    case Word::STANDING:
      return read_fields(from.getStanding(), {words}, word.what.emplace<port::StatusReport>());
    case Word::CHUNK: {
      const auto chunk = from.getChunk();
      word.what = port::SnapshotChunk{chunk.getStream(), chunk.getChunk(), payloads.take(chunk.getBytes())};
      return;
    }
  }
  throw Malformed{"an unknown kind of peer message"};
}

}  // namespace

std::size_t guess_words(const port::PeerEnvelopes& said) noexcept {
  constexpr std::size_t body = std::max(schema_words<Word::Offer>, schema_words<Word::Standing>);
  constexpr std::size_t largest = schema_words<Word> + body + 1;
  std::size_t words = 2 + schema_words<schema::PeerWords> + said.words.size() * largest;
  for (const port::PeerEnvelope& word : said.words) {
    if (const auto* offer = std::get_if<port::SnapshotOffer>(&word.what))
      words += words_of(offer->meta.configuration.size());
    const auto* standing = std::get_if<port::StatusReport>(&word.what);
    if (standing != nullptr) words += words_of(standing->zone.size() + 1);
    if (standing != nullptr && standing->view) words += guess_words(*standing->view);
    const auto* message = std::get_if<port::PeerMessage>(&word.what);
    const auto* append = message == nullptr ? nullptr : std::get_if<port::AppendEntries>(&message->body);
    if (append != nullptr) words += append->records.size() * schema_words<Word::Record>;
  }
  return words;
}

void write_peer_envelopes(schema::PeerWords::Builder to, const port::PeerEnvelopes& said) {
  auto words = to.initWords(list_size(said.words));
  for (unsigned i = 0; i < words.size(); ++i) {
    words[i].setShard(said.words[i].shard.value);
    std::visit(WordWriter{words[i]}, said.words[i].what);
  }
  if (said.words.empty()) return;
  to.setSender(said.words.front().sender.value);
  to.setReceiver(said.words.front().receiver.value);
}

void read_peer_envelopes(schema::PeerWords::Reader from, std::size_t words, const SharedBytes& payloads,
                         port::PeerEnvelopes& said) {
  require(words <= head_words_max, "the header is too large");
  PayloadReader left(payloads);
  const auto list = from.getWords();
  require(fits<Word>(list.size(), words), "more peer messages than fit");
  said.words.resize(list.size());
  for (unsigned i = 0; i < list.size(); ++i) {
    read_word(list[i], words, left, said.words[i]);
    said.words[i].sender = ReplicaId(from.getSender());
    said.words[i].receiver = ReplicaId(from.getReceiver());
    // All views together have to fit.
    const auto* standing = std::get_if<port::StatusReport>(&said.words[i].what);
    if (standing != nullptr && standing->view) words -= standing->view->peers.size() * peer_view_words_min;
  }
  require(left.finished(), "more bytes than announced");
}

}  // namespace peerq::wire
