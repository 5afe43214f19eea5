// The catalog view that all shards read, and the permissions and queue placement derived from it.

#include <catch2/catch_test_macros.hpp>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "call/reply_queues.hpp"
#include "harness/sim/bare_shards.hpp"
#include "node/catalog/catalog_publisher.hpp"
#include "node/shard/access_control.hpp"
#include "node/shard/placement.hpp"

namespace peerq::node {
namespace {

/// Shards whose catalog is published after each change.
struct PublishedCatalog : test::BareShards {
  explicit PublishedCatalog(Mode mode = Mode::clustered) : BareShards(mode) {
    publisher.load(port::Freshness::current, catalog.runner.scans);
    settle();
  }

  engine::Reply change(engine::CommandBody command) {
    const auto request = make_command(std::move(command));
    catalog.apply(request);
    REQUIRE(request->reply.code == errc::ok);
    publisher.note_applied(catalog.replica.effects);
    settle();
    return request->reply;
  }
  engine::QueueConfig create(std::string_view name, const QueueOptions& options = {}) {
    return change(engine::CreateQueue{name, options}).config.value();
  }
  /// Makes a sync queue known to the data shard.
  QueueId configure(const engine::QueueConfig& queue) {
    data.apply(make_command(engine::Configure{queue, false}));
    settle();
    return queue.id;
  }
  PrincipalId add_user(std::string_view name, bool administrator = false) {
    change(engine::PutUser{name, true, administrator});
    return view().permissions->find(name)->principal();
  }
  /// As another shard sees it.
  const CatalogView& view() const { return data.view.catalog(); }

  CatalogPublisher publisher{catalog.context, catalog.view};
};

template <class Pointer>
Pointer by_user(PrincipalId principal, Pointer request) {
  request->origin.principal = principal;
  return request;
}

template <class T>
std::shared_ptr<T> request_to(QueueId queue) {
  auto request = std::make_shared<T>();
  request->queue = queue;
  return request;
}

TEST_CASE("the catalog view follows created and deleted queues, and earlier views stay as they were") {
  PublishedCatalog test;
  const QueueId first = test.view().next_queue;
  CHECK(first == test.store->identity().first_queue);
  const auto queue =
      test.create("jobs", {.durability = Durability::memory, .home = 2, .dead_letter_queue = "dead"});
  CHECK(test.view().next_queue.value == first.value + 2);
  const QueuePlace* const place = test.view().queues.find(queue.id);
  REQUIRE(place != nullptr);
  CHECK(place->name == "jobs");
  CHECK(place->shard == memory_shard);
  CHECK(place->home == PeerId(2));
  CHECK(test.view().queues.contains(queue.dead_letter));

  const auto before = test.shared.board.get(catalog_shard)->catalog;
  test.change(engine::PauseQueue{"jobs", queue.id, true});
  CHECK(&test.view() == before.get());
  test.change(engine::DeleteQueue{"jobs", queue.id});
  CHECK_FALSE(test.view().queues.contains(queue.id));
  CHECK(test.view().queues.contains(queue.dead_letter));
  CHECK(before->queues.contains(queue.id));
}

TEST_CASE("loading the catalog reads every page of queues, and forgets those that are gone") {
  PublishedCatalog test;
  const QueueId gone = test.create("gone").id;
  test.catalog.apply(make_command(engine::DeleteQueue{"gone", gone}));
  test.catalog.apply(make_command(engine::PutUser{"ann", true}));
  for (std::size_t i = 0; i <= limits::page_max; ++i)
    test.catalog.apply(make_command(engine::CreateQueue{"q" + std::to_string(i), {}}));
  test.publisher.load(port::Freshness::stale, test.catalog.runner.scans);
  test.settle();
  CHECK_FALSE(test.data.view.knows_access());
  CHECK_FALSE(test.view().has_deleted(QueueId(gone.value + 1)));
  test.catalog.runner.scans.finish(Scan::queues);
  test.settle();
  const CatalogView& view = test.view();
  std::size_t found = 0;
  for (QueueId id = gone; id < view.next_queue; ++id.value) found += view.queues.contains(id) ? 1 : 0;
  CHECK(found == limits::page_max + 1);
  CHECK_FALSE(view.queues.contains(gone));
  CHECK(view.permissions->find("ann") != nullptr);
  CHECK(view.permissions->freshness() == port::Freshness::stale);
  CHECK(view.users_version == 2);
}

TEST_CASE("each change of a user raises the view's version, and a change of freshness does not") {
  PublishedCatalog test;
  CHECK(test.view().users_version == 1);
  const PrincipalId ann = test.add_user("ann");
  test.publisher.set_freshness(port::Freshness::stale);
  test.settle();
  CHECK(test.view().users_version == 2);
  const auto before = test.view().permissions;
  test.publisher.set_freshness(port::Freshness::stale);
  CHECK(test.catalog.view.catalog().permissions == before);

  test.change(engine::GrantRights{"ann", "jobs", Right::send});
  CHECK(test.view().permissions->allowed(ann, Right::send, "jobs"));
  CHECK(test.view().permissions->freshness() == port::Freshness::stale);
  CHECK_FALSE(before->allowed(ann, Right::send, "jobs"));
  test.change(engine::RemoveUser{"ann"});
  CHECK(test.view().permissions->users().empty());
  CHECK(test.view().users_version == 4);
}

TEST_CASE("a change of the desired members reaches the view and the network") {
  PublishedCatalog test;
  test.change(engine::ChangeMembers{.verb = engine::MemberVerb::add, .address = "sim://4"});
  REQUIRE(test.view().members.size() == 1);
  CHECK(test.view().members[0].address == "sim://4");
  CHECK(test.view().members_version == 1);
  CHECK(test.network->expected == std::vector<std::string>{"sim://4"});
}

template <class Query>
RequestPointer query_to(QueueId queue) {
  auto request = make_query(Query());
  request->queue = queue;
  return request;
}

TEST_CASE("each request to a queue needs its own right, and the owner and administrators have all (S60)") {
  PublishedCatalog test;
  const QueueId queue = test.configure(test.create("jobs"));
  const PrincipalId ann = test.add_user("ann");
  const PrincipalId root = test.add_user("root", true);
  const std::vector<std::pair<RequestPointer, Right>> requests{
      {request_to<SendRequest>(queue), Right::send},
      {query_to<AwaitOutcome>(queue), Right::send},
      {request_to<ReceiveRequest>(queue), Right::receive},
      {request_to<SettleRequest>(queue), Right::receive},
      {query_to<ReadPage>(queue), Right::look},
      {make_command(engine::Purge{queue}), Right::manage}};
  const auto check = [&test](PrincipalId principal, const RequestPointer& request) {
    return test.data.runner.access.check(*test.data.replica.queues, *by_user(principal, request));
  };
  for (const Right granted : {Right::send, Right::receive, Right::look, Right::manage}) {
    test.change(engine::GrantRights{"ann", "jo*", granted});
    for (const auto& [request, needed] : requests) {
      const bool is_enough = needed == granted || (granted == Right::look && asks<AwaitOutcome>(*request));
      CHECK(check(ann, request) == (is_enough ? Error() : port::Permissions::denied(needed, "jobs")));
      CHECK(check(root, request) == errc::ok);
      CHECK(check(PrincipalId(0), request) == errc::ok);
    }
    test.change(engine::RevokeRights{"ann", "jo*", granted});
  }
  CHECK(check(ann, request_to<SendRequest>(QueueId(1))) == errc::ok);  // the engine refuses an unknown queue
}

TEST_CASE("a request that names several queues needs a right on each, even on another shard (S60)") {
  PublishedCatalog test;
  const QueueId own = test.configure(test.create("own"));
  const QueueId other = test.configure(test.create("other"));
  const QueueId target = test.create("target", {.durability = Durability::memory}).id;
  const PrincipalId ann = test.add_user("ann");
  test.change(engine::GrantRights{"ann", "own", Rights::all()});
  const auto check = [&](const RequestPointer& request) {
    return test.data.runner.access.check(*test.data.replica.queues, *by_user(ann, request));
  };
  const auto receive = request_to<ReceiveRequest>(own);
  receive->several = {{own, 1}, {other, 1}};
  const auto transact = request_to<TransactRequest>(own);
  transact->parts.resize(2);
  transact->parts[0].queue = own;
  transact->parts[0].erases.emplace_back();
  transact->parts[1].queue = other;
  transact->parts[1].sends.items.emplace_back();
  const auto redrive = make_command(engine::StartRedrive{own, target});
  CHECK(check(receive) == port::Permissions::denied(Right::receive, "other"));
  CHECK(check(transact) == port::Permissions::denied(Right::send, "other"));
  CHECK(check(redrive) == port::Permissions::denied(Right::send, "target"));

  test.change(engine::GrantRights{"ann", "*", Right::send | Right::receive});
  CHECK(check(receive) == errc::ok);
  CHECK(check(transact) == errc::ok);
  CHECK(check(redrive) == errc::ok);
}

TEST_CASE("every user may send to a reply queue, and only the user of its session may receive (S77)") {
  PublishedCatalog test;
  const std::string name = reply_queue_name(SessionId(5));
  const QueueId queue = test.configure(test.create(name));
  const PrincipalId ann = test.add_user("ann");
  const PrincipalId bob = test.add_user("bob");
  test.change(engine::GrantRights{"bob", "*", Rights::all()});
  const auto check = [&test](PrincipalId principal, const RequestPointer& request) {
    return test.data.runner.access.check(*test.data.replica.queues, *by_user(principal, request));
  };
  CHECK(check(ann, request_to<ReceiveRequest>(queue)) == errc::permission_denied);
  test.data.view.edit().sessions.set(SessionId(5), {ann, Milliseconds(1'000)});
  CHECK(check(ann, request_to<ReceiveRequest>(queue)) == errc::ok);
  CHECK(check(bob, request_to<ReceiveRequest>(queue)) == port::Permissions::denied(Right::receive, name));
  CHECK(check(bob, request_to<SendRequest>(queue)) == errc::ok);
  test.change(engine::RemoveUser{"ann"});
  CHECK(check(ann, request_to<SendRequest>(queue)) == errc::permission_denied);
  CHECK(check(ann, request_to<ReceiveRequest>(queue)) == errc::permission_denied);
}

TEST_CASE("finding a queue needs any right, and naming a new dead-letter queue needs manage on both (S60)") {
  PublishedCatalog test;
  test.create("jobs", {.dead_letter_queue = "dead"});
  const PrincipalId ann = test.add_user("ann");
  const PrincipalId root = test.add_user("root", true);
  const AccessControl& access = test.catalog.runner.access;
  const auto check = [&](const RequestPointer& request) {
    return access.check_catalog(test.store->catalog(), *by_user(ann, request));
  };
  const auto create = [](const char* dead_letters) {
    return make_command(engine::CreateQueue{"jobs", {.dead_letter_queue = dead_letters}});
  };
  const auto find = make_query(FindQueue{"jobs"});
  const auto list = make_query(ListQueues{});
  CHECK(check(list) == errc::ok);
  CHECK(check(find) == errc::permission_denied);
  test.change(engine::GrantRights{"ann", "jobs", Right::send});
  CHECK(check(find) == errc::ok);
  CHECK(check(create("")) == port::Permissions::denied(Right::manage, "jobs"));
  test.change(engine::GrantRights{"ann", "jobs", Right::manage});
  CHECK(check(create("")) == errc::ok);
  CHECK(check(create("dead")) == errc::ok);
  CHECK(check(create("other")) == port::Permissions::denied(Right::manage, "other"));

  CHECK(access.check_administrator(*by_user(root, list), "list users") == errc::ok);
  CHECK(access.check_administrator(*by_user(ann, list), "list users") ==
        Error(errc::permission_denied, "only an administrator can list users"));
  test.change(engine::RemoveUser{"ann"});
  CHECK(check(list) == Error(errc::permission_denied, "the logged-in user was removed"));
}

TEST_CASE("a new queue that needs a home and names none gets this peer (S82)") {
  PublishedCatalog test;
  const auto chosen = [&test](Durability durability, std::uint64_t home) {
    engine::CreateQueue command{"q", {.durability = durability, .home = home}};
    Placement(test.catalog.context, test.catalog.view).choose_home(command);
    return std::pair(command.options.home, command.any_home);
  };
  using Home = std::pair<std::uint64_t, bool>;
  CHECK(chosen(Durability::sync, 0) == Home(0, false));
  CHECK(chosen(Durability::interval, 0) == Home(1, true));
  CHECK(chosen(Durability::memory, 0) == Home(1, true));
  CHECK(chosen(Durability::memory, 3) == Home(3, false));
}

TEST_CASE("a new queue's home must be a member, and that of its dead-letter queue (S82)") {
  PublishedCatalog test;
  test.create("everywhere");
  test.create("on_2", {.durability = Durability::interval, .home = 2});
  test.create("orphan", {.durability = Durability::memory, .home = 9});
  const auto check = [&test](const char* name, std::uint64_t home, const char* dead_letters) {
    const QueueOptions options{
        .durability = Durability::memory, .home = home, .dead_letter_queue = dead_letters};
    return Placement(test.catalog.context, test.catalog.view)
        .check_home(*make_command(engine::CreateQueue{name, options}));
  };
  CHECK(check("new", 2, "on_2") == errc::ok);
  CHECK(check("new", 3, "missing") == errc::ok);
  CHECK(check("orphan", 9, "") == errc::ok);
  CHECK(check("new", 9, "") ==
        Error(errc::invalid_argument, "`home` is 9, but the cluster has no peer with that id"));
  CHECK(check("new", 3, "on_2") == errc::not_supported);
  CHECK(check("orphan", 2, "on_2") == errc::not_supported);  // an existing queue keeps its home
  CHECK(check("new", 2, "everywhere") ==
        Error(errc::not_supported,
              "`dead_letter_queue` \"everywhere\" is stored on all peers, but the queue on peer 2 only; in a "
              "cluster both must have the same home"));
}

TEST_CASE(
    "in a cluster no message enters or leaves a home, and on a single node every queue is local (S82)") {
  for (const bool is_single : {false, true}) {
    CAPTURE(is_single);
    PublishedCatalog test(is_single ? PublishedCatalog::Mode::single : PublishedCatalog::Mode::clustered);
    const Placement placement(test.catalog.context, test.catalog.view);
    const auto everywhere = test.create("everywhere");
    const auto here = test.create("here", {.durability = Durability::interval, .home = 1});
    const auto remote = test.create("remote", {.durability = Durability::memory, .home = 2});
    CHECK(placement.is_remote(PeerId(2)) == !is_single);
    CHECK(placement.is_configured(remote) == !is_single);
    CHECK_FALSE(placement.is_configured(here));
    CHECK_FALSE(placement.is_configured(everywhere));
    test.configure(everywhere);
    CHECK(placement.is_configured(everywhere));
    CHECK(placement.has_heard_of(remote.id));
    CHECK(placement.has_heard_of(QueueId(remote.id.value + 1)) == is_single);

    const auto reaches = [&](const Replica& from, const engine::QueueConfig& to) {
      return placement.reaches(from, *test.view().queues.find(to.id));
    };
    CHECK(reaches(test.data.replica, everywhere));
    CHECK(reaches(test.memory.replica, here));
    CHECK(reaches(test.data.replica, here) == is_single);
    CHECK(reaches(test.memory.replica, everywhere) == is_single);
    CHECK(reaches(test.memory.replica, remote) == is_single);
  }
}

}  // namespace
}  // namespace peerq::node
