#pragma once
// The limits of SQS, which are mostly narrower than those of the node.

#include <cstddef>
#include <cstdint>

namespace peerq::http::sqs {

/// The values that an integer parameter may have, including both ends.
struct IntegerRange {
  std::int64_t min = 0;
  std::int64_t max = 0;
};

inline constexpr IntegerRange delay_seconds{0, 900};
inline constexpr IntegerRange visibility_seconds{0, 43'200};
inline constexpr IntegerRange wait_seconds{0, 20};
inline constexpr IntegerRange retention_seconds{60, 1'209'600};
inline constexpr IntegerRange message_size_bytes{1'024, 1'048'576};
inline constexpr IntegerRange max_receive_counts{1, 1'000};
inline constexpr IntegerRange messages_per_receive{1, 10};
inline constexpr IntegerRange queues_per_page{1, 1'000};
inline constexpr IntegerRange move_tasks_per_page{1, 10};
inline constexpr IntegerRange moves_per_second{1, 500};
inline constexpr IntegerRange kms_period_seconds{60, 86'400};
inline constexpr std::int64_t kms_period_default = 300;

inline constexpr std::size_t batch_entries_max = 10;
inline constexpr std::size_t batch_entry_id_size_max = 80;
inline constexpr std::uint64_t batch_bytes_max = 1'048'576;
inline constexpr std::size_t message_attributes_max = 10;
/// In characters.
inline constexpr std::size_t attribute_name_length_max = 256;
inline constexpr std::size_t attribute_type_length_max = 256;
inline constexpr std::size_t number_digits_max = 38;
/// Group ids, deduplication ids and receive attempt ids.
inline constexpr std::size_t token_size_max = 128;
inline constexpr std::size_t trace_header_size_max = 2'048;
inline constexpr std::size_t task_handle_size_max = 1'024;
inline constexpr std::size_t kms_key_size_max = 2'048;
/// Without white space.
inline constexpr std::size_t policy_size_max = 8'192;
inline constexpr std::size_t policy_depth_max = 32;
inline constexpr std::size_t permission_label_size_max = 80;
inline constexpr std::size_t permission_actions_max = 7;
/// The queues that a RedriveAllowPolicy names.
inline constexpr std::size_t redrive_sources_max = 10;
/// The most that the reserved attribute adds to a message's size as SQS counts it.
inline constexpr std::uint64_t metadata_bytes_max = 16'384;

}  // namespace peerq::http::sqs
