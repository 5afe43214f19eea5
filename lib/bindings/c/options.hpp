#pragma once
// Reads the options that a caller gave by name and text.

#include <array>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "bindings/c/handles.hpp"
#include "peerq/message.hpp"
#include "peerq/queue_declaration.hpp"

namespace peerq::c {

class LogBuffer;

struct OptionsHandle : HandleOf<peerq_options, Tag::options> {
  /// Names are in lower case, with `_` for `-`, up to their first dot. Only that of a list is repeated.
  Pairs pairs;
  /// Set by `peerq_options_set_log`, or null.
  std::shared_ptr<LogBuffer> log;
};

/// A call asks for each option that it knows, and then calls `finish`. Every read leaves `to` unchanged if
/// the option was not given. Names must outlive the reader. **Errors** throws invalid_argument.
class OptionReader {
 public:
  /// `options` may be null.
  explicit OptionReader(const peerq_options* options);

  /// Any bytes.
  void bytes(std::string_view name, std::string& to);
  /// Without zero bytes.
  void text(std::string_view name, std::string& to);
  void flag(std::string_view name, bool& to);
  void duration(std::string_view name, Milliseconds& to);
  void duration(std::string_view name, std::optional<Milliseconds>& to);
  std::uint64_t size(std::string_view name, std::uint64_t otherwise);
  std::optional<std::uint64_t> number(std::string_view name, std::uint64_t min, std::uint64_t max);
  /// Calls `read` with the text, and names the option in its error.
  template <class Value>
  std::optional<Value> parsed(std::string_view name, Result<Value> (*read)(std::string_view)) {
    const std::string* const given = value(name);
    if (given == nullptr) return std::nullopt;
    return named(name, read(*given));
  }

  /// Null if the option was not given.
  const std::string* value(std::string_view name);
  /// Every value of a list.
  std::vector<std::string_view> all(std::string_view name);
  /// The keys and values of the options `PREFIX.KEY`. `pattern` is written like that.
  Pairs keyed(std::string_view pattern);

  /// Refuses the options that nobody asked for. `call` is such as "a send".
  void finish(std::string_view call) const;

  template <class Value>
  static Value named(std::string_view name, Result<Value> read) {
    if (!read) refuse(errc::invalid_argument, std::string(name) + ": " + read.error().detail);
    return std::move(*read);
  }

 private:
  /// Returns false if no option was given, so that there is nothing to look for.
  bool add_known(std::string_view name);

  const Pairs* given_ = nullptr;
  std::array<std::string_view, 48> known_;
  std::size_t known_count_ = 0;
};

struct SendBatch {
  std::vector<Message> messages;
  BatchOptions options;
};

/// Reads all options of one message except `timeout`.
void read_message_options(OptionReader& in, SendOptions& options);
void read_attributes(OptionReader& in, Attributes& attributes);
std::optional<Milliseconds> read_timeout(OptionReader& in);
/// Reads the options of a call that takes those of one message, and `timeout`.
SendOptions read_send(const peerq_options* options, std::string_view call = "a send");
/// `common` has the options that apply to all of the messages.
std::vector<Message> read_messages(const void* const* bodies, const std::size_t* sizes,
                                   const peerq_options* const* each, std::size_t count,
                                   const SendOptions& common);
SendBatch read_send_batch(const void* const* bodies, const std::size_t* sizes,
                          const peerq_options* const* each, std::size_t count, const peerq_options* options,
                          std::string_view call = "a batch of sends");
/// Refuses a batch that is empty or too long. `what` is such as "messages".
void check_count(std::size_t count, std::string_view what);
/// Appends the items of a list that is separated by commas, except blank ones.
void append_list(std::string_view list, std::vector<std::string>& items);
QueueDeclaration read_declaration(OptionReader& in);
/// The names and values that `read_declaration` reads back.
Pairs declaration_pairs(const QueueOptions& options);

}  // namespace peerq::c
