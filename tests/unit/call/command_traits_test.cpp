// What the node derives from the layouts and the traits of the commands.

#include <catch2/catch_test_macros.hpp>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "api/monitoring/audit_log.hpp"
#include "api/node_state.hpp"
#include "call/request.hpp"
#include "peerq/testkit/node.hpp"
#include "remote/server/requests.hpp"
#include "unit/adapters/wire/command_variants.hpp"

namespace peerq::test {
namespace {

engine::CommandBody without_leaders_lists(engine::CommandBody body) {
  if (auto* create = std::get_if<engine::CreateQueue>(&body)) create->holders = {};
  if (auto* spread = std::get_if<engine::SpreadQueue>(&body)) spread->holders = {};
  if (auto* change = std::get_if<engine::ChangeMembers>(&body)) change->present = {};
  return body;
}

TEST_CASE("command traits: a request owns every field of its command") {
  for (const CommandVariant& variant : command_variants()) {
    if (engine::traits_of(variant.body).has_own_request) continue;
    const CommandValues expected(without_leaders_lists(variant.body));
    const auto request = node::make_command(variant.body);
    for (const auto& overwrite : variant.buffers) overwrite();
    CHECK(CommandValues(request->body).text == expected.text);
  }
}

TEST_CASE("command traits: a request shares a payload, and counts it with the other views") {
  const SharedBytes payload = SharedBytes::copy(as_bytes("payload"));
  engine::Arrive arrive;
  arrive.payload = payload.bytes();
  arrive.own = &payload;
  arrive.note = as_bytes("note");
  const auto request = node::make_command(arrive);
  CHECK(node::command_if<engine::Arrive>(*request)->payload.data() == payload.bytes().data());
  CHECK(request->variable_bytes == 11);
}

TEST_CASE("command traits: a server accepts no internal command from a user, and only some from a peer") {
  testkit::Simulation simulation;
  const Node opened = testkit::open_node(simulation).value();
  const auto& state = peerq::detail::Access::state(opened);
  const node::Service& service = *state->service();
  for (const CommandVariant& variant : command_variants()) {
    if (engine::traits_of(variant.body).scope != engine::Scope::internal) continue;
    port::Call call;
    call.shard = data_shard;
    call.body = engine::Command{{}, variant.body};
    const auto is_accepted = [&](PrincipalId principal, bool is_forwarded) {
      const remote::CallContext context{service.codec(), service.calendar(), state->sealer(), principal,
                                        is_forwarded};
      return remote::request_of(call, SharedBytes(), SteadyTime(), context).error() == errc::ok;
    };
    INFO(CommandValues(variant.body).text);
    CHECK_FALSE(is_accepted(PrincipalId(), false));
    CHECK_FALSE(is_accepted(PrincipalId(1), true));
    const bool is_between_shards = node::holds<engine::Configure, engine::AwaitGroups, engine::Arrive>(
        *node::make_command(variant.body));
    CHECK(is_accepted(PrincipalId(), true) == is_between_shards);
  }
}

TEST_CASE("command traits: an audit text shows the fields that it names") {
  const QueueId queue(7);
  engine::PutSchedule put;
  put.queue = queue;
  put.name = "nightly";
  put.specification = "0 3 * * *";
  const std::vector<std::pair<engine::CommandBody, std::string>> cases{
      {engine::CreateQueue{"a\"b", {}}, R"(create queue "a\x22b")"},
      {engine::CreateQueue{"_sys.reply.1", {}}, ""},
      {engine::UpdateQueue{"jobs", queue, {}}, R"(update queue "jobs" (default options))"},
      {engine::DeleteQueue{"jobs", queue}, R"(delete queue "jobs")"},
      {engine::SpreadQueue{"jobs", queue, {}}, R"(spread queue "jobs")"},
      {engine::Purge{queue}, "purge queue 7"},
      {engine::CancelByKey{queue, {}, {}}, "cancel key \"\" of queue 7"},
      {engine::CancelRunning{queue, {}}, "cancel running 0 messages of queue 7"},
      {engine::RetryNow{queue, {}}, "retry 0 messages of queue 7 now"},
      {engine::StopRedrive{queue}, "stop the redrive of queue 7"},
      {put, R"(set schedule "nightly" of queue 7 to "0 3 * * *")"},
      {engine::RemoveSchedule{queue, "nightly"}, R"(remove schedule "nightly" of queue 7)"},
      {engine::RemoveUser{"ann"}, R"(remove user "ann")"},
      {engine::GrantRights{"ann", "*", Right::send}, R"(grant send on "*" to user "ann")"},
      {engine::RevokeRights{"ann", "*", Right::send}, R"(revoke send on "*" from user "ann")"},
      {engine::AddAccessKey{"ann", "id", "secret"}, R"(add access key "id" to user "ann")"},
      {engine::RemoveAccessKey{"ann", "id"}, R"(remove access key "id" of user "ann")"},
      {engine::Configured{queue}, ""}};
  for (const auto& [body, text] : cases) CHECK(peerq::detail::audit_text(body, node::CatalogView()) == text);
}

}  // namespace
}  // namespace peerq::test
