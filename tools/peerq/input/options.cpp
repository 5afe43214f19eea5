#include "tools/peerq/input/options.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <limits>

#include "peerq/base/secret_file.hpp"
#include "tools/peerq/cli/command_line.hpp"
#include "tools/peerq/tool.hpp"

namespace peerq::tool {

namespace {

using TextReader = std::function<Result<std::string>(const std::string&)>;

CLI::Option* take_with(CLI::Option* option, const std::string& type, const TextReader& read) {
  const auto replace = [read](std::string& text) {
    auto plain = read(text);
    if (!plain) return plain.error().detail;
    text = std::move(*plain);
    return std::string();
  };
  return option->transform(CLI::Validator(replace, ""))->type_name(type);
}

template <class T>
Result<std::string> plain_number(const Result<T>& value) {
  if (!value) return value.error();
  if constexpr (std::is_same_v<T, Milliseconds>)
    return std::to_string(value->count());
  else
    return fmt::format("{}", *value);
}

/// CLI11's name for the type of the variable, without the descriptions of validators.
std::string variable_type(const CLI::Option& option) {
  const std::string name = option.get_type_name();
  return name.substr(0, name.find(':'));
}

}  // namespace

CLI::Option* take_time(CLI::Option* option, Milliseconds bare_unit) {
  const auto read = [=](const std::string& text) { return plain_number(read_duration(text, bare_unit)); };
  return take_with(option, "TIME", read)->default_str("");
}

CLI::Option* add_time(CLI::App& command, const char* name, Milliseconds& time, const char* help) {
  const auto set = [&time](std::int64_t ms) { time = Milliseconds(ms); };
  CLI::Option* const option = take_time(command.add_option_function<std::int64_t>(name, set, help));
  return option->default_str(time == Milliseconds(0) ? "" : duration_text(time));
}

CLI::Option* add_text(CLI::App& command, const char* name, std::string& text, const char* type,
                      const char* help) {
  return command.add_option(name, text, help)->type_name(type);
}

CLI::Option* add_texts(CLI::App& command, const char* name, std::vector<std::string>& texts, const char* type,
                       const char* help) {
  return take_one_each(command.add_option(name, texts, help))->type_name(type);
}

CLI::Option* take_timestamp(CLI::Option* option) {
  const auto read = [](const std::string& text) { return plain_number(read_time(text)); };
  return take_with(option, "TIMESTAMP", read)->default_str("");
}

CLI::Option* take_size(CLI::Option* option) {
  if (const auto bytes = read_size(option->get_default_str())) option->default_str(size_text(*bytes));
  return take_with(option, "SIZE", [](const std::string& text) { return plain_number(read_size(text)); });
}

CLI::Option* take_number(CLI::Option* option, std::uint64_t min, std::uint64_t max) {
  return take_with(option, "N",
                   [=](const std::string& text) { return plain_number(read_number(text, min, max)); });
}

CLI::Option* take_rate(CLI::Option* option) {
  const bool whole = variable_type(*option) != "FLOAT";
  return take_with(option, "RATE", [whole](const std::string& text) -> Result<std::string> {
    if (whole) return plain_number(detail::input::read_whole_rate(text));
    return plain_number(read_rate(text));
  });
}

CLI::Option* take_word(CLI::Option* option, const std::vector<std::string>& words) {
  const auto read = [words](const std::string& text) -> Result<std::string> {
    const auto index = read_word(text, words);
    if (!index) return index.error();
    return words[*index];
  };
  return take_with(option, fmt::format("{}", fmt::join(words, "|")), read);
}

CLI::Option* take_nonempty(CLI::Option* option) {
  return take_with(option, "TEXT", [](const std::string& text) -> Result<std::string> {
    if (text.empty()) return Error(errc::invalid_argument, "the value must not be empty");
    return text;
  });
}

void take_all_numbers(CLI::App& app) {
  for (CLI::Option* option : options_of(app)) {
    if (option->get_expected_max() == 0) continue;
    const std::string type = variable_type(*option);
    if (type == "UINT") take_number(option, 0, std::numeric_limits<std::uint64_t>::max());
    if (type == "INT") take_number(option, 0, std::numeric_limits<std::int64_t>::max());
    if (type == "FLOAT")
      take_with(option, "NUMBER", [](const std::string& text) { return plain_number(read_decimal(text)); });
  }
  for (CLI::App* command : app.get_subcommands([](CLI::App*) { return true; })) take_all_numbers(*command);
}

void take_all_paths(CLI::App& app) {
  for (CLI::Option* option : options_of(app)) {
    if (const std::string type = variable_type(*option); type == "FILE" || type == "DIR")
      take_with(option, type, detail::input::read_path);
  }
  for (CLI::App* command : app.get_subcommands([](CLI::App*) { return true; })) take_all_paths(*command);
}

std::string secret_of(const Common& common, const std::string& path, std::string_view prompt,
                      bool is_logged_in) {
  // If the next line is for the login, a comment shifts it, and the login fails.
  const bool login_follows = path == "-" && common.password_file == "-" && !is_logged_in;
  Secret secret = need(read_secret(path, prompt, login_follows ? SecretUse::log_in : SecretUse::store));
  const std::string name = path == "-" ? "standard input" : path;
  if (secret.text.starts_with("# ") && secret.line != 0)
    throw Failure{
        {errc::invalid_argument, name + " begins with a comment; its first line must be the password"}};
  if (secret.text == "peerq key 1" || secret.text.starts_with("-----BEGIN "))
    throw Failure{{errc::invalid_argument, name + " is a key or a certificate, not a password"}};
  if (const std::string problem = password_problem(secret); !problem.empty())
    throw Failure{{errc::invalid_argument, name + ": " + problem}};
  if (const std::string text = secret_file_warning(path); !text.empty()) warn(common, text);
  return std::move(secret.text);
}

}  // namespace peerq::tool
