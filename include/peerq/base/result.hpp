#pragma once
// A value or an error, with a subset of the interface of std::expected.
#include "peerq/base/header_begin.ipp"

#include <cstddef>
#include <new>
#include <stdexcept>
#include <string>
#include <type_traits>
#include <utility>

#include "peerq/base/assert.hpp"
#include "peerq/base/errc.hpp"
#include "peerq/base/export.hpp"

namespace peerq {

/// Thrown by `Result::value()` when there is no value, and by nothing else in the library.
class BadResult : public std::runtime_error {
 public:
  explicit BadResult(Error error) : std::runtime_error(error.text()), error_(std::move(error)) {}
  const Error& error() const noexcept { return error_; }

 private:
  Error error_;
};

namespace detail {

/// Throws `BadResult` on behalf of code that is compiled with `-fno-exceptions`.
[[noreturn]] PEERQ_API void throw_from_library(const Error& error);

/// Both branches throw, so a program may mix code with and without exceptions, whichever copy it links.
[[noreturn]] inline void throw_bad_result(const Error& error) {
#ifdef __cpp_exceptions
  throw BadResult(error);
#else
  throw_from_library(error);
#endif
}

/// What `error()` returns after a success.
inline const Error& no_error() noexcept {
  static const Error none;
  return none;
}

}  // namespace detail

/// A `T`, or the `Error` that prevented it.
///
/// **Errors** `value()` throws `BadResult` if there is no value; a program without exceptions then ends and
/// prints the error. `operator*` and `->` require `has_value()`. After a success, `error()` is `errc::ok`.
/// **Thread** as a `T`.
template <class T = void>
class [[nodiscard]] Result {
 public:
  using value_type = T;

  Result(T value) : has_value_(true), value_(std::move(value)) {}  // NOLINT
  Result(Error error) : error_(std::move(error)) {}                // NOLINT
  Result(errc code) : error_(code) {}                              // NOLINT

  Result(const Result& other)
    requires std::is_copy_constructible_v<T>
  {
    construct_from(other);
  }
  Result(Result&& other) noexcept(std::is_nothrow_move_constructible_v<T>) {
    construct_from(std::move(other));
  }
  Result& operator=(const Result& other)
    requires std::is_copy_constructible_v<T>
  {
    return *this = Result(other);
  }
  Result& operator=(Result&& other) noexcept(std::is_nothrow_move_constructible_v<T> &&
                                             std::is_nothrow_move_assignable_v<T>);  // NOLINT
  ~Result() {
    if (has_value_) {
      value_.~T();
    } else {
      error_.~Error();
    }
  }

  bool has_value() const noexcept { return has_value_; }
  explicit operator bool() const noexcept { return has_value_; }

  T& value() & {
    check();
    return value_;
  }
  const T& value() const& {
    check();
    return value_;
  }
  /// An rvalue returns the value, not a reference, so `for (auto& d : queue.receive().value())` is safe.
  T value() && {
    check();
    return std::move(value_);
  }

  T& operator*() & noexcept {
    need();
    return value_;
  }
  const T& operator*() const& noexcept {
    need();
    return value_;
  }
  T operator*() && noexcept {
    need();
    return std::move(value_);
  }
  T* operator->() noexcept {
    need();
    return __builtin_addressof(value_);
  }
  const T* operator->() const noexcept {
    need();
    return __builtin_addressof(value_);
  }

  const Error& error() const& noexcept { return has_value_ ? detail::no_error() : error_; }
  Error error() && noexcept { return has_value_ ? Error() : std::move(error_); }

  template <class U>
  T value_or(U&& other) const& {
    return has_value() ? **this : static_cast<T>(std::forward<U>(other));
  }

 private:
  void check() const {
    if (!has_value_) detail::throw_bad_result(error_);
  }
  void need() const noexcept { PEERQ_ASSERT(has_value_); }

  template <class Other>
  void construct_from(Other&& other) {
    has_value_ = other.has_value_;
    if (has_value_) {
      ::new (static_cast<void*>(__builtin_addressof(value_))) T(std::forward<Other>(other).value_);
    } else {
      ::new (static_cast<void*>(&error_)) Error(std::forward<Other>(other).error_);
    }
  }

  // Declared before the union; otherwise GCC warns that copying a short string may overwrite the flag.
  bool has_value_ = false;
  // Not a std::variant, which instantiates about a hundred functions for each T.
  union {
    T value_;      // NOLINT(readability-identifier-naming): private, like the union
    Error error_;  // NOLINT(readability-identifier-naming)
  };
};

template <class T>
Result<T>& Result<T>::operator=(Result&& other) noexcept(std::is_nothrow_move_constructible_v<T> &&
                                                         std::is_nothrow_move_assignable_v<T>) {
  if (has_value_ && other.has_value_) {
    value_ = std::move(other.value_);
  } else if (!has_value_ && !other.has_value_) {
    error_ = std::move(other.error_);
  } else if (has_value_) {
    value_.~T();
    ::new (static_cast<void*>(&error_)) Error(std::move(other.error_));
    has_value_ = false;
  } else {
    // If moving the value throws, the error is put back.
    struct Restore {
      Result& result;
      Error error;
      ~Restore() {
        if (!result.has_value_) ::new (static_cast<void*>(&result.error_)) Error(std::move(error));
      }
    } restore{*this, std::move(error_)};
    error_.~Error();
    ::new (static_cast<void*>(__builtin_addressof(value_))) T(std::move(other.value_));
    has_value_ = true;
  }
  return *this;
}

/// Success, or an error.
template <>
class [[nodiscard]] Result<void> {
 public:
  using value_type = void;

  Result() = default;
  Result(Error error) : error_(std::move(error)) {}  // NOLINT
  Result(errc code) : error_(code) {}                // NOLINT

  bool has_value() const noexcept { return error_.code == errc::ok; }
  explicit operator bool() const noexcept { return has_value(); }
  void value() const {
    if (!has_value()) detail::throw_bad_result(error_);
  }
  const Error& error() const& noexcept { return error_; }
  Error error() && noexcept { return std::move(error_); }

 private:
  Error error_;
};

}  // namespace peerq

template <>
struct std::hash<peerq::Error> {
  std::size_t operator()(const peerq::Error& error) const noexcept {
    return std::hash<std::string>()(error.detail) * 31 + static_cast<std::size_t>(error.code);
  }
};

#include "peerq/base/header_end.ipp"
