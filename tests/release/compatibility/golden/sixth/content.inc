// What 0.5.0 stores in situations that later releases refuse or treat differently. Only 0.5.0 can write this,
// so build_release.sh gives the file to that release alone, where program/sixth_release.cpp includes it.

Delivery next_of(const Queue& queue, Milliseconds lease = 12h) {
  return queue.receive({.wait = 30s, .visibility_timeout = lease}).value().at(0);
}

/// A nack without a delay makes a message ready at once, and leases may expire any number of times in a row.
void add_failed_jobs(Node& node, const std::string& prefix) {
  for (const auto& [name, max_receives] : {std::pair("nacked", 0U), {"nacked_until_parked", 3U}}) {
    const Queue queue = node.create_queue(prefix + name, {.max_receives = max_receives}).value();
    queue.send("fails").value();
    for (int i = 0; i < 3; ++i) next_of(queue).nack({.reason = "busy"}).value();
  }
  const Queue expired = node.create_queue(prefix + "expired").value();
  expired.send("kills its worker").value();
  for (int i = 0; i < 11; ++i) next_of(expired, 1ms);
  test::wait_until("the last lease has expired", [&] { return expired.statistics().value().ready == 1; });
}

/// The first step of one group is rejected, and that of another runs out of attempts.
void add_parked_steps(Node& node, const std::string& name, QueueOptions options) {
  options.type = QueueType::fifo;
  options.max_receives = 1;
  const Queue queue = node.create_queue(name, options).value();
  queue.send("rejected 1", {.group_id = "rejected"}).value();
  queue.send("exhausted 1", {.group_id = "exhausted"}).value();
  const std::vector<Delivery> first{next_of(queue), next_of(queue)};
  for (const std::string group : {"rejected", "exhausted"}) {
    for (const char* step : {" 2", " 3"}) queue.send(group + step, {.group_id = group}).value();
  }
  first.at(0).reject("unreadable").value();
  first.at(1).nack({.reason = "failed"}).value();
}

void add_repeated_sends(Node& node, const std::string& prefix) {
  const Queue last =
      node.create_queue(prefix + "keep_last", {.deduplication_mode = DeduplicationMode::keep_last}).value();
  for (const auto delay : {2h, 48h, 720h}) {
    last.send(fmt::format("by key, in {} h", delay.count()), {.delay = delay, .unique_key = "key"}).value();
    last.send(fmt::format("by id, in {} h", delay.count()), {.delay = delay, .deduplication_id = "id"})
        .value();
  }
  for (const auto& [name, window] : {std::pair("by_content", 168h), {"by_content_without_window", 0h}}) {
    const QueueOptions options{.deduplication_window = window, .content_based_deduplication = true};
    const Queue queue = node.create_queue(prefix + name, options).value();
    for (const char* subject : {"paid", "refunded"}) queue.send("order 1", {.subject = subject}).value();
    queue.send("order 2").value();
  }
  const Queue standard = node.create_queue(prefix + "x.fifo").value();
  for (const char* body : {"first", "second"}) standard.send(body, {.unique_key = "ignored"}).value();
}

void add_subscriptions(Node& node, const std::string& prefix) {
  const Topic topic = node.declare_topic(prefix + "topic").value();
  topic.subscribe(prefix + "plus", {.subjects = {"paid.+"}}).value();
  for (const char* subject : {"paid.", "refunded."})
    topic.subscribe(prefix + "replaced", {.subjects = {subject}}).value();
  for (const char* subject : {"paid.eu", "paid.+", "refunded.eu"})
    topic.publish(subject, {.subject = subject}).value();
}

/// The queue "notes.PREFIXrequests" holds the ids of the finished request and of the open one.
void add_requests(Node& node, const std::string& prefix) {
  const std::string user = prefix + "requester";
  const Queue queue = node.create_queue(prefix + "requests").value();
  node.add_user(user, {.password = user}).value();
  node.grant(user, queue.name(), Right::send).value();
  node.add_access_key(user, {.id = prefix + "short", .secret = "s"}).value();
  Attributes ids;
  as_user(node, user, [&](Client& client) {
    const Queue requests = client.open_queue(queue.name()).value();
    for (const char* body : {"finished", "open"})
      ids[body] = to_string(requests.send_request(body, {.timeout = 168h}).value().id);
    requests.send_request("due after its timeout", {.message = {.delay = 336h}, .timeout = 168h}).value();
  });
  next_of(queue).done("the old answer").value();
  node.create_queue("notes." + queue.name()).value().send("", {.attributes = ids}).value();
}

void add_sixth_content(Node& node, const std::string& half, bool raises_format) {
  fifth_release().add_content(node, half);
  const std::string prefix = "sixth." + half;
  add_requests(node, prefix);
  add_failed_jobs(node, prefix);
  add_parked_steps(node, prefix + "steps", {});
  add_parked_steps(node, prefix + "steps_block",
                   {.dead_letter_queue = prefix + "dead", .poison = Poison::block});
  add_parked_steps(node, prefix + "steps_park_group", {.poison = Poison::park_group});
  add_repeated_sends(node, prefix);
  add_subscriptions(node, prefix);

  const Queue waiting = node.create_queue(prefix + "waiting").value();
  const MessageId id = waiting.send("retried now in format 6").value().id;
  next_of(waiting).nack({.delay = 48h}).value();
  if (raises_format) waiting.retry_now(std::span(&id, 1)).value();
}
