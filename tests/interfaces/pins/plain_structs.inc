// Reflection libraries see every field of a result struct, and Boost.JSON writes it as an object.

#include <boost/describe/class.hpp>
#include <boost/json/src.hpp>
#include <boost/pfr/core.hpp>
#include <iostream>
#include <type_traits>

#include "peerq/backup.hpp"
#include "peerq/queue.hpp"

namespace peerq {
BOOST_DESCRIBE_STRUCT(QueueStatistics, (), (ready, duplicates))
BOOST_DESCRIBE_STRUCT(MessageSummary, (), (body, unique_key))
BOOST_DESCRIBE_STRUCT(Inspection, (), (format, cluster_id))
}  // namespace peerq

template <class Struct, class Field>
bool is_plain(const Struct& value, Field Struct::*field, const char* expected_json) {
  int visits = 0;
  boost::pfr::for_each_field(value, [&](const auto& visited) {
    if constexpr (std::is_same_v<decltype(visited), const Field&>) visits += &visited == &(value.*field);
  });
  const std::string json = boost::json::serialize(boost::json::value_from(value));
  std::cout << json << "; visits of the field: " << visits << '\n';
  return visits == 1 && json == expected_json;
}

int main() {
  using peerq::Inspection, peerq::MessageSummary, peerq::QueueStatistics;
  const bool are_plain =
      is_plain(QueueStatistics{.ready = 1, .duplicates = 2}, &QueueStatistics::duplicates,
               R"({"ready":1,"duplicates":2})") &&
      is_plain(MessageSummary{.body = "job", .unique_key = "key"}, &MessageSummary::unique_key,
               R"({"body":"job","unique_key":"key"})") &&
      is_plain(Inspection{.format = 6, .cluster_id = "id"}, &Inspection::topics,
               R"({"format":6,"cluster_id":"id"})");
  return are_plain ? 0 : 1;
}
