#pragma once
// What all functions of the C interface share: checked handles, and the conversion of exceptions to errors.
//
// Inside this folder a failure is thrown as `BadResult`, and `guarded` turns it into the C result.

#include <sys/types.h>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include "os/cancellation.hpp"
#include "os/process_id.hpp"
#include "peerq.h"
#include "peerq/base/ids.hpp"
#include "peerq/base/result.hpp"

namespace peerq::c {

/// The first word of every handle. Callers from other languages pass untyped pointers.
enum class Tag : std::uint32_t {
  error = 0x7071'c001,
  options,
  record,
  service,
  queue,
  message,
  results,
  transaction,
  call,
  consumer,
  log,
  topic,
};

/// The base of the objects behind the opaque pointers.
struct Handle {
  explicit Handle(Tag type) noexcept : tag(type) {}
  Handle(const Handle&) = delete;
  Handle& operator=(const Handle&) = delete;

  /// Whether it came through `fork`, so that it refers to threads and locks of another process.
  bool is_inherited() const noexcept { return tag >= Tag::service && owner != os::process_id(); }

  const Tag tag;
  const pid_t owner = os::process_id();
  /// It is part of another handle, or static, so its `_free` function does nothing.
  bool is_borrowed = false;
};

/// The base of the class behind the opaque type `Opaque`.
template <class Opaque, Tag Type>
struct HandleOf : Handle {
  using Pointer = Opaque*;
  static constexpr Tag own_tag = Type;

  HandleOf() noexcept : Handle(Type) {}
  Opaque* opaque() noexcept { return reinterpret_cast<Opaque*>(static_cast<Handle*>(this)); }
};

struct ErrorHandle : HandleOf<peerq_error, Tag::error> {
  explicit ErrorHandle(const Error& error)
      : code(error.code), happened(error.happened()), text(error.text()) {}

  errc code;
  Happened happened;
  std::string text;
};

using Pairs = std::vector<std::pair<std::string, std::string>>;

struct RecordHandle : HandleOf<peerq_record, Tag::record> {
  Pairs pairs;
  /// By name. Every item is borrowed.
  std::map<std::string, std::vector<std::unique_ptr<RecordHandle>>, std::less<>> lists;
};

[[noreturn]] void refuse(errc code, std::string detail);
[[noreturn]] void refuse_argument(std::string_view name, std::string_view problem);

/// Returns the object behind `pointer`, or null if it is null or has another type.
template <class T>
T* find_handle(const std::remove_pointer_t<typename T::Pointer>* pointer) noexcept {
  auto* const handle = const_cast<Handle*>(reinterpret_cast<const Handle*>(pointer));
  return handle != nullptr && handle->tag == T::own_tag ? static_cast<T*>(handle) : nullptr;
}

/// Returns the object behind the parameter `name`. **Errors** throws invalid_argument, forked.
template <class T>
T& use_handle(const std::remove_pointer_t<typename T::Pointer>* pointer, std::string_view name) {
  T* const handle = find_handle<T>(pointer);
  if (handle == nullptr)
    refuse_argument(name, pointer == nullptr ? "is null" : "is a handle of another type");
  if (handle->is_inherited()) refuse(errc::forked, {});
  return *handle;
}

/// An inherited handle is leaked, because its destructor could act on the parent's messages or wait for a
/// thread that does not exist here.
template <class T>
void free_handle(typename T::Pointer pointer) noexcept {
  const os::CancellationDisabled no_cancellation;
  const T* const handle = find_handle<T>(pointer);
  if (handle != nullptr && !handle->is_borrowed && !handle->is_inherited()) delete handle;
}

/// Passes ownership to the caller.
template <class T>
typename T::Pointer hand_over(std::unique_ptr<T> handle) noexcept {
  return handle.release()->opaque();
}

/// Clears the required output parameter `name` and returns it.
template <class Opaque>
Opaque*& output(Opaque** pointer, std::string_view name) {
  if (pointer == nullptr) refuse_argument(name, "is null");
  return *pointer = nullptr;
}

/// Sets an output parameter that may be null.
template <class Value>
void store_optional(Value* to, std::type_identity_t<Value> value) noexcept {
  if (to != nullptr) *to = value;
}

/// `to` is null, or has room for `PEERQ_ID_SIZE` bytes.
void store_id(const MessageId& id, char* to);

std::string_view text_argument(const char* text, std::string_view name);
MessageId id_argument(const char* text, std::string_view name);
/// The size is checked before anything is read. **Errors** throws invalid_argument, message_too_large.
std::string_view bytes_argument(const void* bytes, std::size_t size, std::string_view name);

/// The failure of a batch in which some items took effect, whatever the code says about the others.
class PartialFailure : public BadResult {
 public:
  using BadResult::BadResult;
};

/// Returns the code of the exception that is being handled, and stores its error unless `error` is null.
int report_exception(peerq_error** error) noexcept;

/// Runs the body of a C function.
template <class Work>
int guarded(peerq_error** error, Work work) noexcept {
  const os::CancellationDisabled no_cancellation;
  if (error != nullptr) *error = nullptr;
  try {
    work();
    return PEERQ_OK;
  } catch (...) {
    return report_exception(error);
  }
}

/// The same for a function that returns a new handle in its required parameter `name`.
template <class Opaque, class Make>
int returning(Opaque** handle, std::string_view name, peerq_error** error, Make make) noexcept {
  return guarded(error, [&] {
    Opaque*& out = output(handle, name);
    out = hand_over(make());
  });
}

/// The same for a function that returns a number in a parameter that may be null. A failure leaves 0 there.
template <class Number, class Work>
int counting(Number* number, peerq_error** error, Work work) noexcept {
  store_optional(number, 0);
  return guarded(error, [&] { store_optional(number, work()); });
}

}  // namespace peerq::c
