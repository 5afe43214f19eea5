// Errors and records.

#include "bindings/c/handles.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <new>

#include "peerq/base/limits.hpp"
#include "peerq/engine/wording.hpp"
#include "peerq/message.hpp"
#include "peerq/version.hpp"

namespace peerq::c {

namespace {

static_assert(static_cast<int>(Happened::no) == PEERQ_HAPPENED_NO);
static_assert(static_cast<int>(Happened::yes) == PEERQ_HAPPENED_YES);
static_assert(static_cast<int>(Happened::unknown) == PEERQ_HAPPENED_UNKNOWN);

/// Made when the library is loaded, so that it exists when no other error can be allocated.
ErrorHandle* const out_of_memory_error = [] {
  auto* const error = new ErrorHandle(Error(errc::outcome_unknown, "out of memory"));
  error->is_borrowed = true;
  return error;
}();

/// Rethrows only `std::bad_alloc`.
std::unique_ptr<ErrorHandle> error_of_exception() {
  try {
    throw;
  } catch (const PartialFailure& failure) {
    auto error = std::make_unique<ErrorHandle>(failure.error());
    error->happened = Happened::unknown;
    return error;
  } catch (const BadResult& failure) {
    return std::make_unique<ErrorHandle>(failure.error());
  } catch (const std::bad_alloc&) {
    throw;
  } catch (const std::exception& failure) {
    return std::make_unique<ErrorHandle>(Error(errc::outcome_unknown, failure.what()));
  } catch (...) {
    return std::make_unique<ErrorHandle>(Error(errc::outcome_unknown, "an exception of an unknown type"));
  }
}

const Pairs::value_type* pair_at(const peerq_record* record, std::size_t index) noexcept {
  const auto* const found = find_handle<RecordHandle>(record);
  return found != nullptr && index < found->pairs.size() ? &found->pairs[index] : nullptr;
}

const char* value_of_pair(const Pairs::value_type* pair, std::size_t* size) noexcept {
  if (size != nullptr) *size = pair == nullptr ? 0 : pair->second.size();
  return pair == nullptr ? nullptr : pair->second.c_str();
}

}  // namespace

void refuse(errc code, std::string detail) { throw BadResult(Error(code, std::move(detail))); }

void refuse_argument(std::string_view name, std::string_view problem) {
  refuse(errc::invalid_argument, fmt::format("the argument '{}' {}", name, problem));
}

std::string_view text_argument(const char* text, std::string_view name) {
  if (text == nullptr) refuse_argument(name, "is null");
  return text;
}

MessageId id_argument(const char* text, std::string_view name) {
  const Result<MessageId> id = parse_message_id(text_argument(text, name));
  if (!id) refuse(errc::invalid_argument, fmt::format("{}: {}", name, id.error().detail));
  return *id;
}

void store_id(const MessageId& id, char* to) {
  if (to == nullptr) return;
  const std::size_t size = to_string(id).copy(to, PEERQ_ID_SIZE - 1);
  to[size] = '\0';
}

std::string_view bytes_argument(const void* bytes, std::size_t size, std::string_view name) {
  if (size == 0) return "";
  if (bytes == nullptr) refuse_argument(name, "is null, but its size is not 0");
  if (size > limits::max_message_size_max) {
    refuse(errc::message_too_large,
           fmt::format("the argument '{}' has {}, but no queue accepts more than {}", name,
                       engine::size_text(size), engine::size_text(limits::max_message_size_max)));
  }
  return {static_cast<const char*>(bytes), size};
}

int report_exception(peerq_error** error) noexcept {
  try {
    auto made = error_of_exception();
    const int code = static_cast<int>(made->code);
    if (error != nullptr) *error = hand_over(std::move(made));
    return code;
  } catch (const std::bad_alloc&) {
    if (error != nullptr) *error = out_of_memory_error->opaque();
    return PEERQ_OUTCOME_UNKNOWN;
  }
}

}  // namespace peerq::c

using namespace peerq;
using namespace peerq::c;

const char* peerq_version() { return PEERQ_VERSION_STRING; }

int64_t peerq_default_grace_ms() { return peerq::limits::stop_grace_default.count(); }

const char* peerq_code_name(int code) {
  if (code < 0 || code > UINT8_MAX) return nullptr;
  const std::string_view name = name_of(static_cast<errc>(code));
  return name == "unknown" ? nullptr : name.data();  // a literal, so it is terminated
}

int peerq_is_retryable(int code) {
  return peerq_code_name(code) != nullptr && peerq::is_retryable(static_cast<errc>(code)) ? 1 : 0;
}

int peerq_error_code(const peerq_error* error) {
  const auto* const found = find_handle<ErrorHandle>(error);
  return found == nullptr ? -1 : static_cast<int>(found->code);
}

const char* peerq_error_text(const peerq_error* error) {
  const auto* const found = find_handle<ErrorHandle>(error);
  return found == nullptr ? nullptr : found->text.c_str();
}

int peerq_error_happened(const peerq_error* error) {
  const auto* const found = find_handle<ErrorHandle>(error);
  return found == nullptr ? -1 : static_cast<int>(found->happened);
}

void peerq_error_free(peerq_error* error) { free_handle<ErrorHandle>(error); }

size_t peerq_record_count(const peerq_record* record) {
  const auto* const found = find_handle<RecordHandle>(record);
  return found == nullptr ? 0 : found->pairs.size();
}

const char* peerq_record_name(const peerq_record* record, size_t index) {
  const auto* const pair = pair_at(record, index);
  return pair == nullptr ? nullptr : pair->first.c_str();
}

const char* peerq_record_value(const peerq_record* record, size_t index, size_t* size) {
  return value_of_pair(pair_at(record, index), size);
}

void peerq_record_read(const peerq_record* record, size_t count, const char** names, const char** values,
                       size_t* sizes) {
  for (std::size_t i = 0; i < count; ++i) {
    const char* const value = peerq_record_value(record, i, sizes != nullptr ? &sizes[i] : nullptr);
    if (names != nullptr) names[i] = peerq_record_name(record, i);
    if (values != nullptr) values[i] = value;
  }
}

const char* peerq_record_get(const peerq_record* record, const char* name, size_t* size) {
  const auto* const found = find_handle<RecordHandle>(record);
  if (found == nullptr || name == nullptr) return value_of_pair(nullptr, size);
  const auto pair = std::ranges::find(found->pairs, std::string_view(name), &Pairs::value_type::first);
  return value_of_pair(pair == found->pairs.end() ? nullptr : &*pair, size);
}

const peerq_record* peerq_record_item(const peerq_record* record, const char* list, size_t index) {
  const auto* const found = find_handle<RecordHandle>(record);
  if (found == nullptr || list == nullptr) return nullptr;
  const auto items = found->lists.find(std::string_view(list));
  if (items == found->lists.end() || index >= items->second.size()) return nullptr;
  return items->second[index]->opaque();
}

size_t peerq_record_item_field(const peerq_record* record, const char* list, const char* name, size_t count,
                               const char** values, size_t* sizes) {
  std::size_t items = 0;
  for (std::size_t i = 0; i < count; ++i) {
    const peerq_record* const item = peerq_record_item(record, list, i);
    const char* const value = peerq_record_get(item, name, sizes != nullptr ? &sizes[i] : nullptr);
    if (values != nullptr) values[i] = value;
    if (item != nullptr) ++items;
  }
  return items;
}

void peerq_record_free(peerq_record* record) { free_handle<RecordHandle>(record); }
