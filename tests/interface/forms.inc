// The forms in which a program can depend on a declaration. cpp_pins.py applies them to a release.
// Each class has a namespace of its own, in which `Self` names it. The pins are compiled and never linked.

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>

template <class T>
T some();

struct IntCodec {
  static std::string encode(const int& value);
  static std::optional<int> decode(std::string_view body);
};

/// Has a parameter that is deduced, as those of `std::bind` and `std::async` are.
template <class Address>
void deduce(Address address);

template <class Class, class Signature>
using MemberPointer = Signature Class::*;

#define JOIN(a, b) a##b
#define NUMBERED(line) JOIN(pin_, line)
#define COMPILES(...) inline void NUMBERED(__LINE__)() { __VA_ARGS__; }

#define FIELD(name, ...) static_assert(std::is_same_v<decltype(Self::name), __VA_ARGS__>);
/// An inserted field can have the type of its successor, so that only the offset reveals it.
#define OPTION(name) \
  FIELD(name, decltype(Released::name)) static_assert(offsetof(Self, name) == offsetof(Released, name));
#define VALUE(name) some<decltype(Self::name)>()
#define INITIALISE(...) COMPILES(Self value{__VA_ARGS__})
#define BIND(...) COMPILES(auto&& [__VA_ARGS__] = some<Self&>())
#define LITERAL constexpr void takes_literal(Self) {}

#define ADDRESS(name) COMPILES(deduce(&name))
#define CAST(name, ...) COMPILES(deduce(static_cast<std::add_pointer_t<__VA_ARGS__>>(&name)))
#define CAST_MEMBER(name, ...) COMPILES(deduce(static_cast<MemberPointer<Self, __VA_ARGS__>>(&name)))
#define INHERIT(name) struct NUMBERED(__LINE__) : Self { using Self::name; };
#define OVERRIDE(name, ...) std::type_identity_t<__VA_ARGS__> name;
