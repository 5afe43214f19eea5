#include "support/naive_tables.hpp"

#include <fmt/format.h>

namespace peerq::test {

namespace {

template <class Visit>
void for_each_row_type(Visit visit) {
  visit.template operator()<engine::MessageRow>();
  storage::OrderedRows::for_each([&]<class Row>() {
    visit.template operator()<Row>();
    return true;
  });
}

void append_row_line(engine::TableId table, std::string_view bytes, std::string& out) {
  out += fmt::format("table {} ", static_cast<int>(table));
  constexpr std::string_view digits = "0123456789abcdef";
  for (const unsigned char c : bytes) out.append({digits[c >> 4], digits[c & 15]});
  out.push_back('\n');
}

}  // namespace

std::string NaiveTables::dump() const {
  std::string out;
  for_each_row_type([&]<class Row>() {
    for (const auto& [key, row] : rows<Row>()) {
      std::string bytes;
      engine::encode_key<Row>(key, bytes);
      bytes.push_back('=');
      engine::encode_row(row, bytes);
      append_row_line(Row::table, bytes, out);
    }
  });
  for (const auto& [id, bytes] : payloads_) {
    out += fmt::format("payload {} {} {} {}\n", id.incarnation.value, id.sequence.value, bytes.size(),
                       as_text(bytes.bytes()));
  }
  return out;
}

void NaiveTables::reencode() {
  const std::string before = dump();
  for_each_row_type([&]<class Row>() {
    for (auto& [key, row] : rows<Row>()) {
      std::string key_bytes;
      std::string row_bytes;
      engine::encode_key<Row>(key, key_bytes);
      engine::encode_row(row, row_bytes);
      typename Row::Key decoded{};
      row = Row{};
      if (!engine::decode_key<Row>(as_bytes(key_bytes), decoded) || decoded != key ||
          !engine::decode_row(as_bytes(row_bytes), row))
        throw std::logic_error(what<Row>("a key or row does not decode"));
    }
  });
  if (dump() != before) throw std::logic_error("decoding changed a row");
}

}  // namespace peerq::test
