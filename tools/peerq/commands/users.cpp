// peerq user: who may log in, and what each user may do.

#include "peerq/users.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <unistd.h>

#include <algorithm>
#include <array>

#include "tools/peerq/commands/command_set.hpp"
#include "tools/peerq/commands/queue_command.hpp"
#include "tools/peerq/input/options.hpp"

namespace peerq::tool {

namespace {

struct UserArguments {
  std::string name;
  std::string new_password_file;
  bool ask_twice = false;
  bool no_password = false;
  std::vector<std::string> keys;
  std::vector<std::string> keys_to_add;
  std::vector<std::string> keys_to_remove;
  bool no_keys = false;
  bool administrator = false;
  bool no_administrator = false;
  bool keep_subscriptions = false;
  std::string pattern;
  std::vector<std::string> rights;
  std::string path;
  bool show = false;
  std::string access_key_id;
  std::string secret_file;
};

constexpr std::array every_right{Right::send, Right::receive, Right::manage, Right::look, Right::monitor};

Rights rights_named(const std::vector<std::string>& names) {
  Rights out;
  for (const std::string& name : names) {
    for (const Right right : every_right) {
      if (name == peerq::name_of(right)) out = out | right;
    }
    if (name == "all") out = out | Rights::all();
  }
  return out;
}

std::vector<UserDescription> all_users(Reached& service) {
  return all_listed(service, &QueueService::list_users);
}

UserDescription find_user(Reached& service, const std::string& name) {
  for (UserDescription& user : all_users(service)) {
    if (user.name == name) return std::move(user);
  }
  fail_with(errc::user_not_found, "there is no user " + name);
}

Json user_as_row(const UserDescription& user, bool json) {
  std::string rights;
  Json grants = Json::object();
  for (const auto& [pattern, granted] : user.rights) {
    rights += fmt::format("{}{}: {}", rights.empty() ? "" : "; ", pattern, to_string(granted));
    for (const Right right : every_right) {
      if (granted.has(right)) grants[pattern].push_back(peerq::name_of(right));
    }
  }
  Json row{{"user", user.name},
           {"administrator", user.administrator},
           {"password", user.has_password},
           {"keys", user.keys.size()},
           {"rights", rights}};
  if (json)
    row.update(Json{{"public_keys", user.keys}, {"grants", grants}, {"access_keys", user.access_keys}});
  if (!json) row["access_keys"] = fmt::format("{}", fmt::join(user.access_keys, " "));
  return row;
}

void list_users(const Common& common, Reached& service, const UserArguments& /*wanted*/) {
  std::vector<Json> rows;
  for (const UserDescription& user : all_users(service)) rows.push_back(user_as_row(user, common.json));
  print(common, rows);
  if (rows.empty()) hint_on_terminal(common, "No users. Add one with `peerq user add NAME`.");
}

void show_user(const Common& common, Reached& service, const UserArguments& wanted) {
  const UserDescription user = find_user(service, wanted.name);
  Json row = user_as_row(user, common.json);
  if (!common.json) row["public_keys"] = fmt::format("{}", fmt::join(user.keys, " "));
  print(common, row);
}

/// Empty if no password is to be set.
std::string read_new_password(const Common& common, const UserArguments& wanted, bool is_logged_in) {
  const std::string& path = wanted.new_password_file;
  std::string password = path.empty() ? "" : secret_of(common, path, "New password: ", is_logged_in);
  if (wanted.ask_twice && secret_of(common, path, "Repeat the new password: ", is_logged_in) != password)
    refuse_usage("the two passwords differ; nothing was changed");
  return password;
}

void add_new_user(const Common& common, const UserArguments& wanted) {
  const std::string password = read_new_password(common, wanted, false);
  Reached service = reach(common);
  need(service.add_user(wanted.name,
                        {.password = password, .keys = wanted.keys, .administrator = wanted.administrator}));
  say(common, "added " + wanted.name, {{"added", wanted.name}});
}

/// None if the keys stay as they are.
std::optional<std::vector<std::string>> changed_keys(Reached& service, const UserArguments& wanted) {
  if (wanted.no_keys || !wanted.keys.empty()) return wanted.keys;
  if (wanted.keys_to_add.empty() && wanted.keys_to_remove.empty()) return std::nullopt;
  std::vector<std::string> keys = find_user(service, wanted.name).keys;
  for (const std::string& key : wanted.keys_to_remove) {
    if (std::erase(keys, key) == 0)
      refuse_usage(fmt::format("{0} does not have the key {1}; see peerq user show {0}", wanted.name, key));
  }
  for (const std::string& key : wanted.keys_to_add) {
    if (!std::ranges::contains(keys, key)) keys.push_back(key);
  }
  return keys;
}

/// With `--password-file -` too, the first line of standard input is the login password.
void change_user(const Common& common, Reached& service, const UserArguments& wanted) {
  UserChanges changes{.keys = changed_keys(service, wanted), .keep_subscriptions = wanted.keep_subscriptions};
  const std::string password = read_new_password(common, wanted, true);
  if (!password.empty() || wanted.no_password) changes.password = password;
  if (wanted.administrator || wanted.no_administrator) changes.administrator = wanted.administrator;
  if (!changes.password && !changes.keys && !changes.administrator)
    refuse_usage("name something to change, such as --new-password-file or --key");
  need(service.update_user(wanted.name, changes));
  say(common, "updated " + wanted.name, {{"updated", wanted.name}});
}

void change_password(const Common& common, const UserArguments& wanted) {
  UserArguments change = wanted;
  if (change.name.empty()) change.name = common.user;
  if (change.name.empty()) refuse_usage("name the user, or log in with --user to change your own password");
  if (change.new_password_file.empty()) change.new_password_file = "-";
  change.ask_twice = change.new_password_file == "-" && ::isatty(STDIN_FILENO) == 1;
  Reached service = reach(common);
  change_user(common, service, change);
}

void remove_named_user(const Common& common, Reached& service, const UserArguments& wanted) {
  need(service.remove_user(wanted.name));
  say(common, "removed " + wanted.name, {{"removed", wanted.name}});
}

void grant_rights(const Common& common, Reached& service, const UserArguments& wanted) {
  const Rights rights = rights_named(wanted.rights);
  need(service.grant(wanted.name, wanted.pattern, rights));
  say(common, fmt::format("granted to {}: {}: {}", wanted.name, wanted.pattern, to_string(rights)),
      {{"user", wanted.name}, {"queues", wanted.pattern}, {"grant", to_string(rights)}});
}

/// Warns if the user can still do on some of these queues what was revoked.
void warn_of_other_grants(const Common& common, const UserDescription& user, const std::string& pattern,
                          Rights revoked) {
  const auto covers = [](std::string_view wide, std::string_view narrow) {
    return wide.ends_with('*') && narrow.starts_with(wide.substr(0, wide.size() - 1));
  };
  if (user.administrator) return warn(common, user.name + " is an administrator, and still has every right");
  for (const auto& [other, rights] : user.rights) {
    if ((rights & revoked).empty() || other == pattern || !(covers(other, pattern) || covers(pattern, other)))
      continue;
    return warn(common, fmt::format("{} still has {} on {}", user.name, to_string(rights & revoked), other));
  }
}

void revoke_rights(const Common& common, Reached& service, const UserArguments& wanted) {
  const Rights rights = rights_named(wanted.rights);
  UserDescription before = find_user(service, wanted.name);
  need(
      service.revoke(wanted.name, wanted.pattern, rights, {.keep_subscriptions = wanted.keep_subscriptions}));
  const Rights had = before.rights[wanted.pattern];
  const Rights revoked = rights == Rights::all() ? had : had & rights;
  const Rights left = had.without(revoked);
  say(common,
      fmt::format("revoked from {}: {}: {}{}", wanted.name, wanted.pattern, to_string(revoked),
                  left.empty() ? "" : "; left: " + to_string(left)),
      {{"user", wanted.name},
       {"queues", wanted.pattern},
       {"revoke", to_string(rights)},
       {"left", to_string(left)}});
  warn_of_other_grants(common, before, wanted.pattern, revoked);
}

void make_login_key(const Common& common, const UserArguments& wanted) {
  const std::string key = need(wanted.show ? public_key_of(wanted.path) : create_login_key(wanted.path));
  say(common, key, {{"key", key}});
}

/// Prints the secret only if it was generated.
void add_access_key(const Common& common, const UserArguments& wanted) {
  const std::string secret =
      wanted.secret_file.empty() ? "" : secret_of(common, wanted.secret_file, "Secret: ", false);
  Reached service = reach(common);
  const AccessKey key =
      need(service.add_access_key(wanted.name, {.id = wanted.access_key_id, .secret = secret}));
  Json added{{"user", wanted.name}, {"id", key.id}};
  if (secret.empty()) added["secret"] = key.secret;
  print(common, added);
  if (secret.empty()) hint_on_terminal(common, "Save the secret now; it cannot be shown again.");
}

void list_access_keys(const Common& common, Reached& service, const UserArguments& wanted) {
  const auto users = wanted.name.empty() ? all_users(service) : std::vector{find_user(service, wanted.name)};
  std::vector<Json> rows;
  for (const UserDescription& user : users) {
    for (const std::string& id : user.access_keys) rows.push_back({{"user", user.name}, {"id", id}});
  }
  print(common, rows);
  if (rows.empty())
    hint_on_terminal(common, "No access keys. Add one with `peerq user access-key add USER`.");
}

void remove_access_key(const Common& common, Reached& service, const UserArguments& wanted) {
  need(service.remove_access_key(wanted.name, wanted.access_key_id));
  say(common, "removed " + wanted.access_key_id, {{"user", wanted.name}, {"removed", wanted.access_key_id}});
}

CLI::Option* add_new_password_option(CLI::App& command, UserArguments& wanted) {
  return add_text(command, "--new-password-file", wanted.new_password_file, "FILE",
                  "File with the new password; - reads standard input, or prompts on a terminal");
}

void add_keep_subscriptions_flag(CLI::App& command, UserArguments& wanted) {
  command.add_flag("--keep-subscriptions", wanted.keep_subscriptions,
                   "Take away receive on a topic even if the user can still read a subscriber");
}

void add_user_update_options(CLI::App& command, UserArguments& wanted) {
  auto* password = add_new_password_option(command, wanted);
  command.add_flag("--no-password", wanted.no_password, "Remove the password")->excludes(password);
  auto* replace = take_one_each(
      command.add_option("--key", wanted.keys, "Replace all public keys with this one; repeatable"));
  auto* none = command.add_flag("--no-keys", wanted.no_keys, "Remove all public keys")->excludes(replace);
  take_one_each(command.add_option("--add-key", wanted.keys_to_add, "Add a public key; repeatable"))
      ->excludes(replace)
      ->excludes(none);
  take_one_each(command.add_option("--remove-key", wanted.keys_to_remove, "Remove a public key; repeatable"))
      ->excludes(replace)
      ->excludes(none);
  auto* promote = command.add_flag("--administrator", wanted.administrator, "Make the user an administrator");
  command.add_flag("--no-administrator", wanted.no_administrator, "Make the user an ordinary user")
      ->excludes(promote);
  add_keep_subscriptions_flag(command, wanted);
}

void add_rights_arguments(CLI::App& command, UserArguments& wanted) {
  command
      .add_option("queues", wanted.pattern, "Name of a queue, or a prefix followed by *, such as 'orders.*'")
      ->required();
  take_word(command.add_option("rights", wanted.rights, "One or more rights")
                ->delimiter(',')
                ->default_str("")
                ->required(),
            {"send", "receive", "manage", "look", "monitor", "all"});
}

void add_access_key_commands(CLI::App& user, const Common& common) {
  auto& parent =
      add_command_group(user, "access-key", "Manage the access keys with which SQS clients sign requests",
                        {"peerq user access-key add shop", "peerq user access-key list"});
  const CommandSet<UserArguments> add{parent, common};
  const auto& wanted = add.wanted;

  auto* command = add("add", "Give a user an access key; a generated secret is printed once", add_access_key);
  command->add_option("name", wanted->name, "Name of the user")->required();
  command->add_option("--id", wanted->access_key_id, "Use this id instead of generating one");
  add_text(*command, "--secret-file", wanted->secret_file, "FILE",
           "File with a secret of 16 or more characters; - reads standard input, or prompts on a terminal");
  examples(command, {"peerq user access-key add shop",
                     "peerq user access-key add shop --id shop-1 --secret-file shop.secret"});

  command = add("list", "List the ids of the access keys", list_access_keys);
  command->add_option("name", wanted->name, "List only the keys of this user");
  examples(command, {"peerq user access-key list", "peerq user access-key list shop"});

  command = add("remove", "Remove an access key; further requests with it are refused", remove_access_key);
  command->add_option("name", wanted->name, "Name of the user")->required();
  command->add_option("id", wanted->access_key_id, "Id of the access key")->required();
  examples(command->alias("delete"), {"peerq user access-key remove shop shop-1"});
}

}  // namespace

void add_user_commands(CLI::App& app, const Common& common) {
  auto& parent =
      add_command_group(app, "user", "Manage users and their rights; requires an administrator",
                        {"peerq user add ann --new-password-file -", "peerq user grant ann orders send"});
  const CommandSet<UserArguments> add{parent, common};
  const auto& wanted = add.wanted;
  const auto with_name = [&](CLI::App* command) {
    command->add_option("name", wanted->name, "Name of the user")->required();
    return command;
  };

  auto* command = with_name(add("add", "Add a user, who has no rights at first", add_new_user));
  add_new_password_option(*command, *wanted);
  take_one_each(
      command->add_option("--key", wanted->keys, "Public key to log in with (see `user key`); repeatable"));
  command->add_flag("--administrator", wanted->administrator, "Allow everything, including managing users");
  examples(command, {"peerq user add ann --new-password-file -", "peerq user add shop --key PUBLIC_KEY"});

  command = with_name(
      add("update", "Change a user's password, keys or role; logins with an old secret end", change_user));
  add_user_update_options(*command, *wanted);
  examples(command,
           {"peerq user update shop --add-key NEW_KEY", "peerq user update shop --remove-key OLD_KEY",
            "peerq user update ann --no-administrator"});

  command =
      add("passwd", "Change a user's password, or your own; prompts for it on a terminal", change_password);
  command->add_option("name", wanted->name, "Name of the user; yourself if omitted")->default_str("");
  add_new_password_option(*command, *wanted);
  examples(command->alias("password"),
           {"peerq user passwd --user ann", "peerq user passwd ann --new-password-file ann.password"});

  command = with_name(add("remove", "Remove a user, whose further requests are refused", remove_named_user));
  examples(command->alias("delete"), {"peerq user remove ann"});
  examples(add("list", "List the users and their rights", list_users), {"peerq user list"});
  examples(with_name(add("show", "Show a user's rights and public keys", show_user)),
           {"peerq user show ann"});

  command = with_name(add("grant", "Give a user rights on queues", grant_rights));
  add_rights_arguments(*command, *wanted);
  examples(command, {"peerq user grant ann orders send receive", "peerq user grant prometheus '*' monitor"});

  command = with_name(
      add("revoke", "Take away rights that were granted for exactly this name or prefix", revoke_rights));
  add_rights_arguments(*command, *wanted);
  add_keep_subscriptions_flag(*command, *wanted);
  examples(command, {"peerq user revoke ann orders receive"});

  add_access_key_commands(parent, common);

  command = add("key", "Create a private key file and print its public key; needs no server", make_login_key);
  command->add_option("file", wanted->path, "File for the private key")->required();
  command->add_flag("--show", wanted->show, "Print the public key of an existing file");
  examples(command, {"peerq user key shop.key", "peerq user key shop.key --show"});
}

}  // namespace peerq::tool
