// Errors and message ids print without peerq/ostream.hpp, and a program's own operators take precedence.

#include <sstream>
#include <type_traits>

#include "peerq/queue.hpp"

template <class T>
T& some();

#define PRINTS_AS(Stream, Value, ...) \
  static_assert(std::is_same_v<decltype(some<Stream>() << some<const Value>()), __VA_ARGS__>);
#define ALL_PRINT_AS(...)                                \
  PRINTS_AS(std::ostream, peerq::Error, __VA_ARGS__)       \
  PRINTS_AS(std::ostringstream, peerq::Error, __VA_ARGS__) \
  PRINTS_AS(std::ostream, peerq::MessageId, __VA_ARGS__)

struct Own {};

template <class T>
concept OfPeerq = std::is_same_v<T, peerq::Error> || std::is_same_v<T, peerq::MessageId>;

namespace without_own {
ALL_PRINT_AS(std::ostream&)
void print(std::ostream& out, const peerq::Result<peerq::Sent>& sent) { out << sent.error() << sent->id; }
}  // namespace without_own

namespace own_function {
Own operator<<(std::ostream&, const peerq::Error&);
Own operator<<(std::ostream&, peerq::MessageId);
ALL_PRINT_AS(Own)
}  // namespace own_function

namespace own_template_of_value {
template <OfPeerq T>
Own operator<<(std::ostream&, const T&);
ALL_PRINT_AS(Own)
}  // namespace own_template_of_value

namespace own_template_of_both {
template <class Stream, class T>
Own operator<<(Stream&, const T&);
ALL_PRINT_AS(Own)
}  // namespace own_template_of_both
