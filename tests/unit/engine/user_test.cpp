// Users and rights as the catalog keeps them.

#include <map>
#include <random>

#include "engine_fixture.hpp"
#include "peerq/engine/catalog/catalog_engine.hpp"
#include "peerq/port/permissions.hpp"

namespace peerq::test {
namespace {

constexpr std::string_view some_hash = "$argon2id$v=19$m=32768,t=3,p=1$c2FsdA$aGFzaA";

struct UserCatalog {
  Reply apply(CommandBody body) {
    Command command;
    command.body = std::move(body);
    EntryView entry;
    entry.header.stamps.wall = WallTime{1'700'000'000'000};
    entry.commands = {&command, 1};
    engine.apply(index = next(index), entry, effects);
    REQUIRE(effects.replies.size() == 1);
    check_rows();
    return effects.replies.front();
  }
  errc code(CommandBody body) { return apply(std::move(body)).code; }
  errc add(std::string_view name) { return code(PutUser{.name = name, .create = true}); }
  Rights rights(std::string_view name, std::string_view queue) {
    return port::User(engine.user(name).value()).rights(queue);
  }

  /// Checks that the counters match the rows and that every grant belongs to a user.
  void check_rows() {
    std::map<PrincipalId, std::uint32_t> patterns;
    for (const auto& [key, row] : tables.rows<UserRightRow>()) {
      ++patterns[key.principal];
      CHECK_FALSE(row.rights.empty());
    }
    std::size_t users_with_patterns = 0;
    for (const auto& [key, row] : tables.rows<UserRow>()) {
      CHECK(row.patterns == patterns[row.principal]);
      if (row.patterns > 0) ++users_with_patterns;
    }
    std::erase_if(patterns, [](const auto& entry) { return entry.second == 0; });
    CHECK(patterns.size() == users_with_patterns);
    const auto counters = tables.find<CatalogCountersRow>(SingleKey{}).value_or(CatalogCountersRow{});
    CHECK(counters.user_count == tables.rows<UserRow>().size());
    CHECK(counters.pattern_count == tables.rows<UserRightRow>().size());
  }

  NaiveTables tables;
  CatalogEngine<NaiveTables> engine{tables, QueueId{1'000}};
  LogIndex index;
  Effects effects;
};

TEST_CASE("access keys: an id has one user and one secret, and is free again with its key or user") {
  UserCatalog catalog;
  catalog.add("ann");
  catalog.add("bob");
  CHECK(catalog.code(AddAccessKey{"eve", "one", "hush"}) == errc::user_not_found);
  CHECK(catalog.code(AddAccessKey{"bob", "one", "hush"}) == errc::ok);
  CHECK(catalog.effects.users == std::vector<std::string>{"bob"});
  CHECK(catalog.code(AddAccessKey{"bob", "one", "hush"}) == errc::ok);
  CHECK(catalog.code(AddAccessKey{"bob", "one", "other"}) == errc::in_use);
  CHECK(catalog.apply(AddAccessKey{"ann", "one", "hush"}).detail ==
        R"(access key "one" belongs to user "bob")");
  CHECK(catalog.code(RemoveAccessKey{"ann", "one"}) == errc::invalid_argument);
  CHECK(catalog.code(PutUser{.name = "bob", .password = "", .keys = std::span<const PublicKey>()}) ==
        errc::ok);
  CHECK(catalog.engine.user("bob")->row.access_keys == std::vector<StoredAccessKey>{{"one", "hush"}});

  CHECK(catalog.code(RemoveAccessKey{"bob", "one"}) == errc::ok);
  CHECK(catalog.code(AddAccessKey{"ann", "one", "hush"}) == errc::ok);
  CHECK(catalog.code(RemoveUser{"ann"}) == errc::ok);
  catalog.add("ann");
  CHECK(catalog.engine.user("ann")->row.access_keys.empty());
  CHECK(catalog.code(AddAccessKey{"bob", "one", "new"}) == errc::ok);
}

TEST_CASE("access keys: their number, lengths and characters are limited") {
  UserCatalog catalog;
  catalog.add("ann");
  const std::string id(limits::access_key_id_size_max, 'i');
  const std::string secret(limits::access_key_secret_size_max, '/');
  for (const std::string& wrong : std::vector<std::string>{"", id + "i", "a/b", "a b", "a,b", "a=b"})
    CHECK(catalog.code(AddAccessKey{"ann", wrong, "hush"}) == errc::invalid_argument);
  for (const std::string& wrong :
       std::vector<std::string>{"", secret + "/", "hush ", "hush\r", "hush\xc3\xa9"}) {
    const Reply reply = catalog.apply(AddAccessKey{"ann", "one", wrong});
    CHECK(reply.code == errc::invalid_argument);
    CHECK(!reply.detail.contains("hush"));
  }
  for (std::size_t i = 0; i < limits::user_access_keys_max; ++i)
    CHECK(catalog.code(AddAccessKey{"ann", id.substr(i), secret}) == errc::ok);
  CHECK(catalog.code(AddAccessKey{"ann", "beyond", secret}) == errc::limit_exceeded);
  CHECK(catalog.code(AddAccessKey{"ann", id, secret}) == errc::ok);
}

TEST_CASE("access keys: they are appended to the bytes of a user's row") {
  UserRow row;
  std::string without;
  encode_row(row, without);
  row.access_keys = {{"id", "hush"}};
  std::string with;
  encode_row(row, with);
  CHECK(with == without + std::string("\1\2\0\0\0id\4\0\0\0hush", 15));
  UserRow read;
  CHECK_FALSE(decode_row(as_bytes(without + '\0'), read));
  CHECK_FALSE(decode_row(as_bytes(with.substr(0, with.size() - 1)), read));
  REQUIRE(decode_row(as_bytes(with), read));
  CHECK(read == row);
}

TEST_CASE("access keys: permissions find a key by its id, whatever the order in which users are updated") {
  UserCatalog catalog;
  catalog.add("ann");
  catalog.add("bob");
  catalog.apply(AddAccessKey{"ann", "z", "hush-z"});
  catalog.apply(AddAccessKey{"ann", "a", "hush-a"});
  catalog.apply(AddAccessKey{"bob", "m", "hush-m"});
  const port::Permissions before(catalog.engine.users());
  for (const std::string id : {"a", "m", "z"})
    CHECK(before.find_access_key(id).value().secret == "hush-" + id);
  for (const char* id : {"", "A", "b", "zz"}) CHECK_FALSE(before.find_access_key(id));

  catalog.apply(RemoveAccessKey{"ann", "z"});
  catalog.apply(AddAccessKey{"bob", "z", "moved"});
  const auto after = before.with("bob", catalog.engine.user("bob")).with("ann", catalog.engine.user("ann"));
  CHECK(after.find_access_key("z").value().user->name() == "bob");
  CHECK(after.find_access_key("z").value().secret == "moved");
  CHECK(before.find_access_key("z").value().user->name() == "ann");
  CHECK_FALSE(after.with("bob", std::nullopt).find_access_key("z"));
}

TEST_CASE("users: a new one has a number that nobody had, also after others were removed") {
  UserCatalog catalog;
  CHECK(catalog.add("ann") == errc::ok);
  CHECK(catalog.effects.users == std::vector<std::string>{"ann"});
  CHECK(catalog.add("bob") == errc::ok);
  CHECK(catalog.engine.user("ann")->row.principal == PrincipalId(1));
  CHECK(catalog.engine.user("bob")->row.principal == PrincipalId(2));
  CHECK(catalog.code(RemoveUser{"bob"}) == errc::ok);
  CHECK(catalog.effects.users == std::vector<std::string>{"bob"});
  CHECK_FALSE(catalog.engine.user("bob").has_value());
  CHECK(catalog.add("bob") == errc::ok);
  CHECK(catalog.engine.user("bob")->row.principal == PrincipalId(3));
  CHECK(catalog.engine.user("bob")->row.created == WallTime{1'700'000'000'000});
}

TEST_CASE("users: errors for a missing or duplicate user name the user") {
  UserCatalog catalog;
  catalog.add("ann");
  const Reply again = catalog.apply(PutUser{.name = "ann", .create = true});
  CHECK(again.code == errc::user_exists);
  CHECK(again.detail == "user \"ann\" already exists");
  CHECK(catalog.effects.users.empty());
  for (const CommandBody& body : {CommandBody(PutUser{.name = "eve"}), CommandBody(RemoveUser{"eve"}),
                                  CommandBody(GrantRights{"eve", "*", Right::send}),
                                  CommandBody(RevokeRights{"eve", "*", Right::send})}) {
    const Reply reply = catalog.apply(body);
    CHECK(reply.code == errc::user_not_found);
    CHECK(reply.detail == "user \"eve\" does not exist");
  }
}

TEST_CASE("users: a change leaves alone what it does not name") {
  UserCatalog catalog;
  const std::vector<PublicKey> keys(2);
  catalog.apply(PutUser{.name = "ann", .create = true, .password = some_hash, .keys = keys});
  CHECK(catalog.code(PutUser{.name = "ann", .administrator = true}) == errc::ok);
  UserRow row = catalog.engine.user("ann")->row;
  CHECK(row.administrator);
  CHECK(row.password == some_hash);
  CHECK(row.keys == keys);
  CHECK(catalog.code(PutUser{.name = "ann", .password = "", .keys = std::span<const PublicKey>()}) ==
        errc::ok);
  row = catalog.engine.user("ann")->row;
  CHECK(row.administrator);
  CHECK(row.password.empty());
  CHECK(row.keys.empty());
}

TEST_CASE("users: names, hashes, keys and patterns outside their limits are refused") {
  UserCatalog catalog;
  CHECK(catalog.add("") == errc::invalid_name);
  CHECK(catalog.add("_sys.ann") == errc::invalid_name);
  CHECK(catalog.add("ann") == errc::ok);
  const std::vector<PublicKey> keys(limits::user_keys_max + 1);
  CHECK(catalog.code(PutUser{.name = "ann", .keys = keys}) == errc::invalid_argument);
  for (const std::string_view hash :
       {"secret", "$argon2id$v=19$m=262145,t=3,p=1$a$b", "$argon2id$v=19$m=32768,t=17,p=1$a$b",
        "$argon2id$v=19$m=32768,t=3,p=2$a$b", "$argon2id$v=19$m=32768,t=3,p=1",
        "$argon2id$v=19$m=,t=3,p=1$a$b", "$argon2id$v=19$m=32768,t=3,p=1$a b"}) {
    INFO(hash);
    const Reply reply = catalog.apply(PutUser{.name = "ann", .password = hash});
    CHECK(reply.code == errc::invalid_argument);
    CHECK(!reply.detail.contains(hash));
  }
  const std::string long_hash = std::string(some_hash) + std::string(128 - some_hash.size(), 'a');
  CHECK(catalog.code(PutUser{.name = "ann", .password = long_hash}) == errc::invalid_argument);
  CHECK(catalog.code(PutUser{.name = "ann", .password = std::string_view(long_hash).substr(1, 0)}) ==
        errc::ok);
  for (const std::string& pattern :
       {std::string(), std::string("a b"), std::string("*a"), std::string("a**"), std::string("_sys.*"),
        std::string(81, 'a'), std::string(81, 'a') + "*"}) {
    INFO(pattern);
    CHECK(catalog.code(GrantRights{"ann", pattern, Right::send}) == errc::invalid_argument);
  }
  CHECK(catalog.code(GrantRights{"ann", std::string(80, 'a') + "*", Right::send}) == errc::ok);
  CHECK(catalog.code(GrantRights{"ann", "*", Rights()}) == errc::invalid_argument);
}

TEST_CASE("users: a name has the rights of all its patterns together, and none by default") {
  UserCatalog catalog;
  catalog.add("ann");
  CHECK(catalog.rights("ann", "orders").empty());
  catalog.apply(GrantRights{"ann", "orders", Right::send});
  catalog.apply(GrantRights{"ann", "orders", Right::look});
  catalog.apply(GrantRights{"ann", "ord*", Right::receive});
  catalog.apply(GrantRights{"ann", "orders.eu.*", Right::manage});
  CHECK(catalog.rights("ann", "orders") == (Right::send | Right::look | Right::receive));
  CHECK(catalog.rights("ann", "order") == Right::receive);
  CHECK(catalog.rights("ann", "orders.eu") == Right::receive);
  CHECK(catalog.rights("ann", "orders.eu.1") == (Right::receive | Right::manage));
  CHECK(catalog.rights("ann", "or").empty());
  CHECK(catalog.rights("ann", "ORDERS").empty());
}

TEST_CASE("users: revoking fails unless a right was granted for that exact pattern") {
  UserCatalog catalog;
  catalog.add("ann");
  catalog.apply(GrantRights{"ann", "ord*", Right::send | Right::look});
  const Reply other = catalog.apply(RevokeRights{"ann", "orders", Right::send});
  CHECK(other.code == errc::invalid_argument);
  CHECK(other.detail.starts_with("user \"ann\" has no grant of [send] for the exact pattern"));
  CHECK(catalog.code(RevokeRights{"ann", "ord*", Right::manage}) == errc::invalid_argument);
  CHECK(catalog.effects.users.empty());
  CHECK(catalog.code(RevokeRights{"ann", "ord*", Right::send | Right::manage}) == errc::ok);
  CHECK(catalog.effects.users == std::vector<std::string>{"ann"});
  CHECK(catalog.rights("ann", "orders") == Right::look);
  CHECK(catalog.code(RevokeRights{"ann", "ord*", Rights::all()}) == errc::ok);
  CHECK(catalog.tables.rows<UserRightRow>().empty());
}

TEST_CASE("users: a mask of all bits means all rights, and each set is rebuilt from its own bits") {
  CHECK(Rights::of_bits(0xff) == Rights::all());
  CHECK(Rights::of_bits(0xf1) == Right::send);
  for (const Rights rights : {Rights(Right::monitor), Rights::all() | Right::monitor, Rights()})
    CHECK(Rights::of_bits(rights.bits()) == rights);
  CHECK(Rights::of_bits(0x10).has(Right::monitor));
}

TEST_CASE("users: removing a user removes only that user's rights") {
  UserCatalog catalog;
  for (const std::string_view name : {"ann", "bob", "eve"}) {
    catalog.add(name);
    catalog.apply(GrantRights{name, "a", Right::send});
    catalog.apply(GrantRights{name, "b*", Right::send});
  }
  CHECK(catalog.code(RemoveUser{"bob"}) == errc::ok);
  CHECK(catalog.tables.rows<UserRightRow>().size() == 4);
  const auto left = catalog.engine.users();
  REQUIRE(left.size() == 2);
  CHECK(left[0].name == "ann");
  CHECK(left[1].name == "eve");
  CHECK(left[1].rights.size() == 2);
  catalog.add("bob");
  CHECK(catalog.rights("bob", "a").empty());
}

TEST_CASE("S83 users and patterns have limits, which are named") {
  UserCatalog catalog;
  catalog.add("ann");
  catalog.apply(GrantRights{"ann", "first", Right::send});
  auto& counters = catalog.tables.rows<CatalogCountersRow>().begin()->second;
  auto& user = catalog.tables.rows<UserRow>().begin()->second;
  const auto reply = [&](CommandBody body) {
    Command command;
    command.body = std::move(body);
    EntryView entry;
    entry.commands = {&command, 1};
    catalog.engine.apply(LogIndex{9}, entry, catalog.effects);
    return catalog.effects.replies.front();
  };
  counters.user_count = limits::users_max - 1;
  CHECK(reply(PutUser{.name = "last", .create = true}).code == errc::ok);
  CHECK(reply(PutUser{.name = "beyond", .create = true}).detail == "the limit of 10000 users is reached");
  user.patterns = limits::user_patterns_max - 1;
  CHECK(reply(GrantRights{"ann", "last", Right::send}).code == errc::ok);
  CHECK(reply(GrantRights{"ann", "last", Right::look}).code == errc::ok);
  CHECK(reply(GrantRights{"ann", "beyond", Right::send}).detail ==
        "the limit of 1000 patterns per user is reached");
  user.patterns = 1;
  counters.pattern_count = limits::patterns_max;
  CHECK(reply(GrantRights{"ann", "beyond", Right::send}).detail ==
        "the limit of 100000 patterns for all users is reached");
}

// The snapshot of all users and rights.

UserInfo user_of(std::string name, std::uint64_t principal,
                 std::vector<std::pair<std::string, Rights>> rights) {
  UserInfo out;
  out.name = std::move(name);
  out.row.principal = PrincipalId(principal);
  out.rights = std::move(rights);
  return out;
}

TEST_CASE("permissions: random patterns give what a look at each of them gives") {
  std::mt19937_64 random(7);
  const auto draw = [&](std::size_t size_max) {
    std::string out;
    for (auto size = 1 + random() % size_max; size > 0; --size)
      out.push_back(static_cast<char>('a' + random() % 2));
    return out;
  };
  for (int round = 0; round < 300; ++round) {
    std::map<std::string, Rights> patterns;
    for (auto count = random() % 12; count > 0; --count) {
      std::string pattern = draw(5);
      if (random() % 2 == 0) pattern.push_back('*');
      if (random() % 10 == 0) pattern = "*";
      patterns[pattern] = Rights::of_bits(static_cast<std::uint8_t>(1 + random() % 15));
    }
    const port::User user(user_of("ann", 1, {patterns.begin(), patterns.end()}));
    for (int i = 0; i < 60; ++i) {
      const std::string queue = draw(7);
      Rights expected;
      for (const auto& [pattern, rights] : patterns) {
        const bool open = pattern.back() == '*';
        const bool fits = open ? queue.starts_with(pattern.substr(0, pattern.size() - 1)) : queue == pattern;
        if (fits) expected = expected | rights;
      }
      REQUIRE(user.rights(queue) == expected);
      if (!expected.empty()) continue;
      // The user has no rights on the names that a listing skips.
      const auto next = user.next(queue);
      const std::string between = queue + draw(3);
      if (!next || between < *next) REQUIRE(user.rights(between).empty());
    }
  }
}

TEST_CASE("permissions: the owner and administrators have all rights, unknown principals none") {
  UserInfo root = user_of("root", 3, {});
  root.row.administrator = true;
  const port::Permissions all({user_of("ann", 5, {{"*", Right::look}}), root});
  CHECK(all.are_known());
  CHECK(all.allowed(PrincipalId(0), Right::manage, "orders"));
  CHECK(all.administrator(PrincipalId(0)));
  CHECK(all.allowed(PrincipalId(3), Right::manage, "_sys.reply.1"));
  CHECK(all.administrator(PrincipalId(3)));
  CHECK(all.allowed(PrincipalId(5), Right::look, "orders"));
  CHECK_FALSE(all.allowed(PrincipalId(5), Right::look, "_sys.reply.1"));
  CHECK_FALSE(all.administrator(PrincipalId(5)));
  CHECK_FALSE(all.allowed(PrincipalId(4), Right::look, "orders"));
  CHECK_FALSE(all.administrator(PrincipalId(4)));
  const Error denied = all.check(PrincipalId(5), Right::send, "orders");
  CHECK(denied == errc::permission_denied);
  CHECK(denied.detail == "the user lacks the send right on queue \"orders\"");
}

TEST_CASE("permissions: a changed user is found by name and number, the others stay") {
  const port::Permissions none;
  CHECK_FALSE(none.are_known());
  const auto one = none.with("bob", user_of("bob", 1, {}));
  const auto two = one.with("ann", user_of("ann", 2, {}));
  CHECK(two.users().front()->name() == "ann");
  CHECK(two.find(PrincipalId(1))->name() == "bob");
  CHECK(two.find(PrincipalId(1)) == one.find(PrincipalId(1)));
  const auto changed = two.with("bob", user_of("bob", 7, {{"a", Right::send}}));
  CHECK(changed.find(PrincipalId(1)) == nullptr);
  CHECK(changed.allowed(PrincipalId(7), Right::send, "a"));
  CHECK(changed.users().size() == 2);
  const auto left = changed.with("ann", std::nullopt).with("eve", std::nullopt);
  CHECK(left.find("ann") == nullptr);
  CHECK(left.users().size() == 1);
  CHECK(one.users().size() == 1);
}

}  // namespace
}  // namespace peerq::test
