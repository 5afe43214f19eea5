"""boto3 sends and consumes while the cluster's leader is killed with SIGKILL, restarted and killed again."""

import botocore.exceptions

import harness
from rig import repeating

KILLS = 3
MESSAGES_BETWEEN_STEPS = 20


class Caller:
    """Repeats a failed call at the next peer, as an SDK behind a load balancer does."""

    def __init__(self, server, first):
        self._clients = [server.boto3(endpoint=peer.endpoint) for peer in server.peers]
        self._current = first
        self.failures = 0

    def call(self, action, **parameters):
        def attempt():
            try:
                return getattr(self._clients[self._current], action)(**parameters)
            except botocore.exceptions.ClientError as error:
                if error.response["ResponseMetadata"]["HTTPStatusCode"] < 500:  # an SDK would not retry it
                    raise
            except (botocore.exceptions.ConnectionError, botocore.exceptions.HTTPClientError):
                pass
            self.failures += 1
            self._current = (self._current + 1) % len(self._clients)

        return harness.wait_until(attempt, action)


class Traffic:
    """A producer and a consumer of one queue, and a record of what the server told them."""

    def __init__(self, server, name):
        self.name = name
        self.is_fifo = name.endswith(".fifo")
        attributes = {"VisibilityTimeout": "3"} | ({"FifoQueue": "true"} if self.is_fifo else {})
        self._url = server.boto3().create_queue(QueueName=name, Attributes=attributes)["QueueUrl"]
        # One begins at the leader and loses its connection; the other's peer must find the new leader.
        leader = server.peers.index(server.leader())
        places = [leader, (leader + 1) % len(server.peers)]
        self.producer, self.consumer = (Caller(server, place)
                                        for place in (places if self.is_fifo else reversed(places)))
        self.acknowledged = []  # pairs of a message id and a body
        self.received = []

    def produce(self):
        body = str(len(self.acknowledged))
        options = {"MessageGroupId": "only", "MessageDeduplicationId": body} if self.is_fifo else {}
        sent = self.producer.call("send_message", QueueUrl=self._url, MessageBody=body, **options)
        self.acknowledged.append((sent["MessageId"], body))

    def consume(self):
        messages = self.consumer.call("receive_message", QueueUrl=self._url, MaxNumberOfMessages=10,
                                      WaitTimeSeconds=1).get("Messages", [])
        self.received += [(message["MessageId"], message["Body"]) for message in messages]
        if messages:  # a message whose delete fails is received again
            entries = [{"Id": str(index), "ReceiptHandle": message["ReceiptHandle"]}
                       for index, message in enumerate(messages)]
            self.consumer.call("delete_message_batch", QueueUrl=self._url, Entries=entries)


class Failover(harness.ServerTest):
    peers = 3

    def wait_for_progress(self, traffic):
        goal = len(traffic.acknowledged) + MESSAGES_BETWEEN_STEPS
        harness.wait_until(lambda: len(set(traffic.received)) >= goal, f"progress in {traffic.name}")

    def is_empty(self, traffic):
        stats = self.server.stats(traffic.name)
        return stats["ready"] + stats["in_flight"] == 0

    def kill_and_restart_leader(self, both):
        for traffic in both:
            self.wait_for_progress(traffic)
        leader = self.server.leader()
        leader.kill()
        for traffic in both:
            self.wait_for_progress(traffic)
        leader.start()
        leader.wait_until_listening()

    def test_nothing_acknowledged_is_lost(self):
        standard, fifo = both = [Traffic(self.server, name) for name in ("jobs", "jobs.fifo")]
        with repeating(standard.consume, pause=0), repeating(fifo.consume, pause=0):
            with repeating(standard.produce, pause=0.01), repeating(fifo.produce, pause=0.01):
                for _ in range(KILLS):
                    self.kill_and_restart_leader(both)
            harness.wait_until(lambda: all(map(self.is_empty, both)), "empty queues")

        self.assertGreater(sum(traffic.producer.failures + traffic.consumer.failures for traffic in both), 0)
        # A repeated send may have stored a second copy in the standard queue, but not in the FIFO queue.
        self.assertEqual(set(standard.acknowledged) - set(standard.received), set())
        self.assertEqual({body for _, body in standard.received}, {body for _, body in standard.acknowledged})
        self.assertEqual(list(dict.fromkeys(fifo.received)), fifo.acknowledged)


if __name__ == "__main__":
    harness.main()
