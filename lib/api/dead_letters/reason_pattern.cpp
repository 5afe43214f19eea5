// Which reasons of failures belong together (S107).
//
// A number that could be a code or an id counts as a code. Too many groups are a nuisance, but too few make a
// bulk delete remove the wrong messages. For the same reason, a change here may split groups, but must never
// join them.

#include <algorithm>
#include <string>
#include <string_view>

#include "api/dead_letters/filter.hpp"
#include "peerq/base/encoding.hpp"

namespace peerq {
namespace {

/// Lists of words. Each word has a space on both sides.
namespace reason_words {

constexpr std::string_view names_with_digits = " base64 ec2 oauth2 s3 sha256 utf-8 utf8 x509 ";
/// Up to three digits after one of these are always a code.
constexpr std::string_view before_status =
    " answered code errno error exit http returned signal smtp status status_code ";
/// These announce a code of any form.
constexpr std::string_view code_labels =
    " code errcode errno errorcode exit exitcode exited exitstatus hresult ntstatus pgcode rc retcode"
    " returncode signal sqlcode sqlstate status statuscode subcode ";
/// After these, a word is a code if it looks like one.
constexpr std::string_view failures =
    " answered err error exception fault grpc http replied responded response result returned smtp ";
/// These can stand between either of the above and the code.
constexpr std::string_view fillers = " is no nr number of was with ";
/// These begin the codes of well-known products, as in "ORA-00942".
constexpr std::string_view vendors = " aadsts ora pgrst pls sql tns ";
/// These are followed by an id, a position or an amount.
constexpr std::string_view nouns =
    " account amount article attempt batch booking byte card cart char chunk column comment coupon customer"
    " device doc document entry event file image index inv invoice item job key length limit line member"
    " message node object offset ord order page partition payment port position postal product project"
    " promo record report request row sensor session shard shipment size sku subscription task tenant than"
    " thread ticket transaction user version worker zip ";
constexpr std::string_view id_labels = " id ids keyerror pid pk uid userid uuid ";
constexpr std::string_view units =
    " attempts bytes characters chars entries errors eur gb gib items kb kib lines mb messages mib"
    " milliseconds minutes ms records results retries rows s sec seconds secs times tokens usd ";

bool contain(std::string_view list, std::string_view word) {
  return !word.empty() && list.contains(' ' + detail::folded_for_search(word) + ' ');
}

}  // namespace reason_words

bool is_reason_capital(char c) { return c >= 'A' && c <= 'Z'; }
bool is_reason_letter(char c) { return is_reason_capital(c) || (c >= 'a' && c <= 'z'); }
bool is_reason_space(char c) { return static_cast<unsigned char>(c) <= ' ' || c == '\x7f'; }
bool is_reason_digit(char c) { return c >= '0' && c <= '9'; }
bool is_reason_alphanumeric(char c) { return is_reason_digit(c) || is_reason_letter(c); }

/// The word that begins `text`, if any. Inner punctuation belongs to it, as in a UUID or a mail address.
std::string_view first_reason_word(std::string_view text) {
  std::size_t length = 0;
  for (std::size_t i = 0; i < text.size(); ++i) {
    if (is_reason_alphanumeric(text[i])) {
      length = i + 1;
    } else if (i == 0 || !std::string_view("-_.+@").contains(text[i])) {
      break;
    }
  }
  const std::string_view word = text.substr(0, length);
  if (word.contains('@')) return word;
  // A name such as "urllib3.ReadTimeout" is two words.
  for (std::size_t i = 1; i + 1 < length; ++i) {
    if (word[i] == '.' && is_reason_alphanumeric(word[i - 1]) && !is_reason_digit(word[i + 1]))
      return word.substr(0, i);
  }
  return word;
}

bool is_reason_number(std::string_view word, std::size_t digits_max) {
  return !word.empty() && word.size() <= digits_max && std::ranges::all_of(word, is_reason_digit);
}

bool varies_between_reasons(std::string_view word) {
  const auto is_digit_or_at = [](char c) { return is_reason_digit(c) || c == '@'; };
  if (std::ranges::none_of(word, is_digit_or_at))
    return word.size() >= 8 && word.find_first_not_of("0123456789abcdefABCDEF") == word.npos;
  return !reason_words::contain(reason_words::names_with_digits, word);
}

/// The end of a pattern, which tells what the next word is.
struct ReasonLabel {
  explicit ReasonLabel(std::string_view pattern) {
    std::size_t end = pattern.size();
    while (end > 0 && !is_reason_alphanumeric(pattern[end - 1]) && pattern[end - 1] != '#') --end;
    std::size_t begin = end;
    while (begin > 0 && is_reason_letter(pattern[begin - 1])) --begin;
    before = pattern.substr(0, begin);
    word = pattern.substr(begin, end - begin);
    gap = pattern.substr(end);
  }

  /// Whether the list has the word or its last part, such as the "Error" of "HTTPError".
  bool is_in(std::string_view list) const {
    if (reason_words::contain(list, word)) return true;
    for (std::size_t i = 1; i < word.size(); ++i) {
      if (is_reason_capital(word[i]) && starts_part(i) && reason_words::contain(list, word.substr(i)))
        return true;
    }
    return false;
  }

  bool starts_part(std::size_t capital) const {
    return !is_reason_capital(word[capital - 1]) || !is_reason_capital(word.back());
  }

  /// "order 404" names an order, but "cannot fetch the order: 404" and "GET /order 404" do not.
  bool announces_id() const {
    if (before.ends_with('/')) return false;
    if (is_in(reason_words::id_labels)) return true;
    if (reason_words::contain(" code ", word))
      return ReasonLabel(before).is_in(" coupon postal product promo zip ");
    return reason_words::contain(reason_words::nouns, word) && gap.size() <= 2 &&
           gap.find_first_not_of(" =-_'\"") == std::string_view::npos;
  }

  /// In "HTTP request 404" and "fetch_user 404" the number may be an id or a status. A group that is split
  /// needlessly does less harm than one that joins two failures.
  bool may_name_call() const {
    if (before.ends_with('_')) return gap == " " && reason_words::contain(reason_words::nouns, word);
    return (gap == " " || gap == "=") && reason_words::contain(" message request ", word);
  }

  std::string_view before;
  /// The last letters. It is empty if a number or an id has followed them.
  std::string_view word;
  /// The spaces and punctuation after the word.
  std::string_view gap;
};

/// The statuses of HTTP and SMTP. 443 is none, but a common port.
bool is_protocol_status(std::string_view word) {
  if (word.size() != 3 || !is_reason_number(word, 3) || word == "443") return false;
  return (word >= "200" && word <= "208") || (word >= "300" && word <= "308") ||
         (word >= "400" && word <= "599");
}

/// Such as 10061, 42P01, P2002, 0x80070005 or 5.1.1.
bool looks_like_error_code(std::string_view word) {
  if (word.starts_with("0x")) return word.size() <= 10;
  if (std::ranges::count(word, '.') == 2) return word.size() <= 7;
  return word.size() <= 6 && std::ranges::all_of(word, is_reason_alphanumeric) &&
         std::ranges::count_if(word, is_reason_letter) <= 2;
}

/// Whether a word is a code by what stands before it.
bool is_code_after(std::string_view pattern, std::string_view word) {
  const ReasonLabel nearest(pattern);
  ReasonLabel label = nearest;
  while (label.is_in(reason_words::fillers)) label = ReasonLabel(label.before);
  if (is_protocol_status(word) && label.may_name_call() && !pattern.ends_with('#')) return true;
  if (label.announces_id() && nearest.word != "with" && nearest.word != "was") return false;
  // A path, an amount or the milliseconds of a time.
  if (pattern.ends_with('/') || pattern.ends_with('$') || pattern.ends_with("#,")) return false;
  if (pattern.ends_with('#')) label = ReasonLabel(pattern.substr(0, pattern.size() - 1));
  if (label.is_in(reason_words::code_labels)) return word.size() <= 16;
  if (label.is_in(reason_words::failures)) return looks_like_error_code(word);
  if (pattern.ends_with('#')) return false;
  // Such as "failed with 1062", "connect() failed (111: ...)" and "curl: (28) ...".
  const bool explains_failure = label.is_in(" failed ") && (nearest.word == "with" || pattern.ends_with('('));
  if (explains_failure || pattern == "(" || pattern.ends_with(": (")) return looks_like_error_code(word);
  // The second code of a mail server, as in "550 5.1.1".
  if (word.starts_with("4.") || word.starts_with("5."))
    return nearest.word.empty() && looks_like_error_code(word);
  return is_protocol_status(word);
}

/// Whether a word has a code inside, as "Http404", "ERR_42", "404_NOT_FOUND" and "ORA-00942" have.
bool contains_error_code(std::string_view word) {
  if (reason_words::contain(" 3xx 4xx 5xx ", word)) return true;
  // Both codes of a mail server, as in "550-5.1.1".
  if (word.size() > 5 && word[3] == '-' && word[5] == '.')
    return is_protocol_status(word.substr(0, 3)) && looks_like_error_code(word.substr(4));
  constexpr std::string_view digits = "0123456789";
  const std::size_t begin = word.find_first_of(digits);
  if (begin == std::string_view::npos) return false;
  const std::string_view number = word.substr(begin, word.find_last_of(digits) + 1 - begin);
  const std::string_view prefix = word.substr(0, begin);
  const std::string_view suffix = word.substr(begin + number.size());
  if (!is_reason_number(number, 7)) return false;
  if (prefix.empty()) return is_protocol_status(number) && suffix.size() > 2 && !is_reason_letter(suffix[0]);
  const ReasonLabel label(prefix);
  if (prefix == "E") return suffix.empty() && number.size() <= 5;
  if (label.is_in(reason_words::vendors)) return true;
  const bool is_named = label.is_in(reason_words::code_labels) || label.is_in(reason_words::failures);
  return (is_named || !label.gap.empty()) && is_code_after(prefix, number);
}

/// "after 500 ms" has an amount. In "rc=1 ms=20" and "HTTPError: 404 retries: 3", the unit names the next
/// field.
bool is_reason_amount(std::string_view pattern, std::string_view word, std::string_view rest) {
  const std::string_view unit = first_reason_word(rest);
  if (!reason_words::contain(reason_words::units, unit) || rest.substr(unit.size()).starts_with('='))
    return false;
  const ReasonLabel label(pattern);
  if (label.is_in(reason_words::code_labels)) return false;
  return !label.is_in(reason_words::failures) || !is_protocol_status(word);
}

/// Whether a word with digits tells failures apart. `pattern` is what precedes it, and `rest` what follows.
/// Neither's ids matter, so the pattern of a pattern is that pattern.
bool is_error_code(std::string_view pattern, std::string_view word, std::string_view rest) {
  if (word.contains('@')) return false;
  if (word.ends_with("Error") || word.ends_with("Exception")) return true;
  // "HTTP/# 503" stands for version 1.1 alone, whose group the other versions must not join.
  if (word == "1.1") return false;
  if (word.size() == 3 && word[1] == '.' && ReasonLabel(pattern).is_in(" http ")) return true;
  while (!rest.empty() && is_reason_space(rest.front())) rest.remove_prefix(1);
  if (is_reason_amount(pattern, word, rest)) return false;
  if (pattern.empty() && rest.empty() && looks_like_error_code(word)) return true;
  return is_code_after(pattern, word) || (!ReasonLabel(pattern).announces_id() && contains_error_code(word));
}

}  // namespace

std::string reason_pattern(std::string_view reason) {
  std::string pattern;
  std::string_view previous_word;
  while (!reason.empty()) {
    const std::string_view word = first_reason_word(reason);
    const std::size_t length = word.empty() ? detail::first_character(reason).length : word.size();
    std::string_view piece = length == 0 ? "?" : reason.substr(0, length);
    reason.remove_prefix(std::max<std::size_t>(length, 1));
    if (!word.empty()) {
      const bool is_status =
          is_reason_number(word, 3) && reason_words::contain(reason_words::before_status, previous_word);
      if (!is_status && varies_between_reasons(word) && !is_error_code(pattern, word, reason)) piece = "#";
      if (word != "1.1") previous_word = word;  // "HTTP/1.1 503"
    } else if (is_reason_space(piece[0])) {
      piece = pattern.empty() || pattern.back() == ' ' ? "" : " ";
    }
    pattern += piece;
  }
  if (pattern.ends_with(' ')) pattern.pop_back();
  return pattern;
}

}  // namespace peerq
