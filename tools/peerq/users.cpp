// peerq user: who may connect, and what they may do.

#include <fmt/format.h>

#include "peerq/users.hpp"
#include "tool.hpp"

namespace peerq::tool {

namespace {

struct UserArguments {
  std::string name;
  std::string new_password_file;
  std::vector<std::string> keys;
  bool administrator = false;
  std::string pattern;
  std::vector<std::string> rights;
  std::string path;
};

Rights rights_of(const std::vector<std::string>& names) {
  const std::map<std::string, Rights> known{{"send", Right::send},
                                            {"receive", Right::receive},
                                            {"manage", Right::manage},
                                            {"look", Right::look},
                                            {"all", Rights::all()}};
  Rights out;
  for (const std::string& name : names) out = out | known.at(name);
  return out;
}

void list(const Common& common) {
  Reached service = reach(common);
  std::vector<Json> rows;
  for (std::string after;;) {
    const auto page = need(service.list_users({.after = after}));
    if (page.empty()) break;
    for (const auto& user : page) {
      std::string rights;
      for (const auto& [pattern, granted] : user.rights)
        rights += fmt::format("{}{}: {}", rights.empty() ? "" : "; ", pattern, to_string(granted));
      rows.push_back({{"user", user.name},
                      {"administrator", user.administrator},
                      {"password", user.has_password},
                      {"keys", user.keys.size()},
                      {"rights", rights}});
    }
    after = page.back().name;
  }
  print(common, rows);
}

void add(const Common& common, const UserArguments& wanted) {
  const std::string password = wanted.new_password_file.empty() ? "" : secret_of(wanted.new_password_file);
  Reached service = reach(common);
  need(service.add_user(wanted.name,
                        {.password = password, .keys = wanted.keys, .administrator = wanted.administrator}));
  say(common, "added " + wanted.name, {{"added", wanted.name}});
}

void add_changes(CLI::App& user, const Common& common, const std::shared_ptr<UserArguments>& wanted) {
  auto* create = user.add_subcommand("add", "Add a user, who may do nothing yet");
  create->add_option("name", wanted->name, "Its name")->required();
  create->add_option("--new-password-file", wanted->new_password_file,
                     "File with its password; - reads standard input");
  take_one_each(
      create->add_option("--key", wanted->keys, "A public key that it logs in with (peerq user key)"));
  create->add_flag("--administrator", wanted->administrator, "May do everything");
  create->callback([wanted, &common] { add(common, *wanted); });
  auto* remove = user.add_subcommand("remove", "Remove a user");
  remove->add_option("name", wanted->name, "Its name")->required();
  remove->callback([wanted, &common] {
    Reached service = reach(common);
    need(service.remove_user(wanted->name));
    say(common, "removed " + wanted->name, {{"removed", wanted->name}});
  });
}

using Change = Result<void> (QueueService::*)(std::string_view, std::string_view, Rights);

void add_rights(CLI::App& user, const char* name, const char* what, const Common& common,
                const std::shared_ptr<UserArguments>& wanted, Change change) {
  auto* command = user.add_subcommand(name, what);
  command->add_option("name", wanted->name, "The user")->required();
  command->add_option("queues", wanted->pattern, "A queue, or the beginning of names: orders.*")->required();
  command->add_option("rights", wanted->rights, "send, receive, manage, look or all")
      ->default_str("")
      ->required()
      ->check(CLI::IsMember({"send", "receive", "manage", "look", "all"}));
  command->callback([wanted, &common, change, name] {
    Reached service = reach(common);
    need((service.*change)(wanted->name, wanted->pattern, rights_of(wanted->rights)));
    const std::string rights = to_string(rights_of(wanted->rights));
    say(common, fmt::format("{}: {}: {}", wanted->name, wanted->pattern, rights),
        {{"user", wanted->name}, {"queues", wanted->pattern}, {name, rights}});
  });
}

}  // namespace

void add_user_commands(CLI::App& app, const Common& common) {
  auto& user = *app.add_subcommand("user", "Users of a server and their rights");
  user.require_subcommand(1);
  const auto wanted = std::make_shared<UserArguments>();
  add_changes(user, common, wanted);
  user.add_subcommand("list", "Show all users")->callback([&common] { list(common); });
  add_rights(user, "grant", "Let a user do something", common, wanted, &QueueService::grant);
  add_rights(user, "revoke", "Take that back", common, wanted, &QueueService::revoke);
  auto* key = user.add_subcommand(
      "key", "Make a key pair for a user: the file stays here, the public key is printed");
  key->add_option("file", wanted->path, "New file for the private key")->required();
  key->callback([wanted, &common] {
    const std::string made = need(create_login_key(wanted->path));
    say(common, made, {{"key", made}});
  });
}

}  // namespace peerq::tool
