// NodeAccess and UserHandle on a single node.

#include "peerq/node_access.hpp"

#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <optional>
#include <vector>

#include "integration/support/acting_user.hpp"
#include "integration/support/awaited.hpp"
#include "integration/support/opened.hpp"

namespace peerq::test {
namespace {

TEST_CASE("api user handle: a user can do what was granted and nothing else", "[api]") {
  OpenedNode opened;
  const NodeAccess access(opened.node);
  const Queue own = opened.create("orders");
  opened.create("secrets");
  const UserIdentity ann = enrol_user(opened.node, access, "ann", "orders", Right::send);
  CHECK(access.rights(ann, "orders").has(Right::send));
  CHECK(access.rights(ann, "secrets").empty());

  UserHandle handle = access.as({.id = ann.id, .name = "someone else", .administrator = true});
  const Queue orders = handle.open_queue("orders").value();
  CHECK(orders.send("one").error() == errc::ok);
  CHECK(handle.describe_queue("orders").error() == errc::ok);
  CHECK(handle.list_queues().value().size() == 1);
  const std::vector<Error> refusals{orders.receive().error(),
                                    orders.statistics().error(),
                                    orders.purge().error(),
                                    orders.erase(await_delivery(own).receipt()).error(),
                                    handle.open_queue("secrets").error(),
                                    handle.describe_queue("secrets").error(),
                                    handle.create_queue("more").error(),
                                    handle.delete_queue("orders").error(),
                                    handle.grant("ann", "*", Rights::all()).error(),
                                    handle.add_access_key("ann").error(),
                                    handle.list_users().error(),
                                    handle.statistics().error(),
                                    handle.cluster_status().error()};
  for (const Error& refusal : refusals) CHECK(refusal == errc::permission_denied);

  opened.node.update_user("ann", {.administrator = true}).value();
  CHECK(access.find_user(ann.id).value().administrator);
  CHECK(handle.list_users().error() == errc::ok);
  CHECK(handle.close().error() == errc::not_supported);
  handle = access.as({});
  CHECK(handle.open_queue("secrets").error() == errc::ok);
}

TEST_CASE("api user handle: queues and deliveries outlive it and keep acting as the user", "[api]") {
  OpenedNode opened;
  const NodeAccess access(opened.node);
  opened.create("jobs").send("one").value();
  const UserIdentity ann = enrol_user(opened.node, access, "ann", "jobs", Right::receive);
  const Queue jobs = access.as(ann).open_queue("jobs").value();
  const Delivery delivery = await_delivery(jobs);
  const Awaited<std::vector<Delivery>> waited;
  jobs.receive_async({.wait = 10min}, waited);

  opened.node.revoke("ann", "jobs", Right::receive).value();
  CHECK(waited.get().error() == errc::permission_denied);
  CHECK(delivery.erase().error() == errc::permission_denied);
  CHECK(erase_by_receipts(jobs, {delivery.receipt()}).error() == errc::permission_denied);
  const UserIdentity bob = enrol_user(opened.node, access, "bob", "jobs", Right::receive);
  CHECK(access.as(bob).open_queue("jobs").value().erase(delivery.receipt()).error() == errc::ok);
}

TEST_CASE("api user handle: sessions and attempt ids belong to one user", "[api]") {
  OpenedNode opened;
  const NodeAccess access(opened.node);
  const Queue own = opened.create("jobs");
  own.send("one").value();
  own.send("two").value();
  UserHandle ann = access.as(enrol_user(opened.node, access, "ann", "*", Right::receive));
  UserHandle bob = access.as(enrol_user(opened.node, access, "bob", "*", Right::receive));
  const auto attempt = [](UserHandle& user) {
    return user.open_queue("jobs").value().receive({.attempt_id = "same"}).value().at(0).id();
  };
  const MessageId first = attempt(ann);
  CHECK(attempt(bob) != first);
  CHECK(attempt(ann) == first);

  const Session session = ann.open_session().value();
  CHECK(bob.open_session(session.id()).error() == errc::permission_denied);
  CHECK(ann.open_session(session.id()).error() == errc::ok);
}

TEST_CASE("api node access: credentials of present and removed users", "[api]") {
  OpenedNode opened;
  const NodeAccess access(opened.node);
  opened.create("jobs");
  const UserIdentity ann = enrol_user(opened.node, access, "ann", "*", Rights::all());
  CHECK(access.find_access_key("ann").value().secret == "a-long-enough-secret");
  CHECK(access.check_password("ann", "").error() == errc::auth_failed);
  opened.node.update_user("ann", {.password = "right"}).value();
  CHECK(access.check_password("ann", "right").value().id == ann.id);
  CHECK(access.check_password("ann", "wrong").error() == errc::auth_failed);
  CHECK(access.check_password("eve", "right").error() == errc::auth_failed);
  CHECK(access.find_user(0).value().administrator);
  const Queue jobs = access.as(ann).open_queue("jobs").value();

  opened.node.remove_user("ann").value();
  CHECK(access.find_access_key("ann").error() == errc::auth_failed);
  CHECK(enrol_user(opened.node, access, "ann", "*", Rights::all()).id != ann.id);
  CHECK(access.find_user(ann.id).error() == errc::user_not_found);
  CHECK(access.rights(ann, "jobs").empty());
  CHECK(jobs.send("one").error() == errc::permission_denied);
  CHECK(access.as(ann).list_queues().error() == errc::permission_denied);
}

TEST_CASE("api node access: it outlives its node", "[api]") {
  const TemporaryDirectory directory;
  std::optional node(Node::open({.data_dir = directory.inside("data")}).value());
  const NodeAccess access(*node);
  const UserIdentity ann = enrol_user(*node, access, "ann", "*", Rights::all());
  const Queue jobs = access.as(ann).create_queue("jobs").value();
  jobs.send("one").value();
  const std::string receipt = await_delivery(jobs).receipt();
  node->close(wait_limit).value();
  node.reset();

  CHECK(jobs.send("two").error() == errc::closed);
  CHECK(erase_by_receipts(jobs, {receipt}).error() == errc::closed);
  CHECK(access.as(ann).open_queue("jobs").error() == errc::closed);
  CHECK(access.find_user(ann.id).error() == errc::closed);
  CHECK(access.find_access_key("ann").error() == errc::closed);
  CHECK(access.check_password("ann", "any").error() == errc::closed);
  CHECK(Node::open({.data_dir = directory.inside("data")}).error() == errc::ok);
}

}  // namespace
}  // namespace peerq::test
