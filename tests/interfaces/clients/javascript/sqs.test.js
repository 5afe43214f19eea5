// Run by test_javascript.py, which starts the server. The SDK itself checks the MD5 sum of every body.
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import * as aws from "@aws-sdk/client-sqs";
import { Consumer } from "sqs-consumer";

const endpoint = process.env.AWS_ENDPOINT_URL;
assert.equal(new URL(endpoint).hostname, "127.0.0.1");
const sqs = new aws.SQS({ endpoint, maxAttempts: 1 });

const range = (count) => [...Array(count).keys()];

async function createQueue(QueueName, Attributes) {
  return (await sqs.createQueue({ QueueName, Attributes })).QueueUrl;
}

async function attribute(QueueUrl, name) {
  return (await sqs.getQueueAttributes({ QueueUrl, AttributeNames: [name] })).Attributes[name];
}

async function depth(url) {
  const { Attributes } = await sqs.getQueueAttributes({ QueueUrl: url, AttributeNames: ["All"] });
  return Number(Attributes.ApproximateNumberOfMessages) +
    Number(Attributes.ApproximateNumberOfMessagesNotVisible);
}

async function waitUntil(condition) {
  for (const deadline = Date.now() + 120_000; !(await condition()); await sleep(50)) {
    assert.ok(Date.now() < deadline, `gave up waiting for ${condition}`);
  }
}

async function sendAll(QueueUrl, messages) {
  for (let first = 0; first < messages.length; first += 10) {
    const Entries = messages.slice(first, first + 10).map((entry, index) => ({ Id: `m${index}`, ...entry }));
    const { Successful } = await sqs.sendMessageBatch({ QueueUrl, Entries });
    assert.equal(Successful.length, Entries.length);
  }
}

// Runs an sqs-consumer until `isDone`, by default until the queue is empty.
async function consume(queueUrl, options, isDone = async () => (await depth(queueUrl)) === 0) {
  const consumer = Consumer.create({ sqs, queueUrl, waitTimeSeconds: 1, ...options });
  const errors = [];
  consumer.on("error", (error) => errors.push(error));
  consumer.start();
  try {
    await waitUntil(async () => errors.length > 0 || (await isDone()));
    assert.deepEqual(errors, []);
  } finally {
    consumer.stop({ abort: true });
  }
}

// The algorithm of the SQS developer guide, which this SDK does not check.
function md5OfAttributes(attributes) {
  const hash = createHash("md5");
  const add = (value) => {
    const length = Buffer.alloc(4);
    length.writeUInt32BE(Buffer.byteLength(value));
    hash.update(length).update(value);
  };
  for (const name of Object.keys(attributes).sort()) {
    const { DataType, StringValue, BinaryValue } = attributes[name];
    add(name);
    add(DataType);
    hash.update(Uint8Array.of(BinaryValue ? 2 : 1));
    add(BinaryValue ?? StringValue);
  }
  return hash.digest("hex");
}

test("the SDK speaks JSON 1.0", async () => {
  const client = new aws.SQS({ endpoint });
  let types;
  const observe = (next) => async (input) => {
    const output = await next(input);
    types = [input.request.headers["content-type"], output.response.headers["content-type"]];
    return output;
  };
  client.middlewareStack.add(observe, { step: "deserialize" });
  await client.listQueues({});
  assert.deepEqual(types, ["application/x-amz-json-1.0", "application/x-amz-json-1.0"]);
});

test("sqs-consumer drains a standard queue in batches", async () => {
  const url = await createQueue("standard", { VisibilityTimeout: "600" });
  const bodies = range(95).map((number) => `${number}: "größe" \\ \t\r\n 🎉`);
  await sendAll(url, bodies.map((MessageBody) => ({ MessageBody })));
  const received = [];
  const handleMessageBatch = async (messages) => {
    received.push(...messages.map((message) => message.Body));
    return messages;
  };
  await consume(url, { batchSize: 10, handleMessageBatch });
  assert.deepEqual(received.sort(), bodies.sort());
});

test("a FIFO queue keeps each group's order and drops duplicates", async () => {
  const url = await createQueue("ordered.fifo", {
    FifoQueue: "true",
    ContentBasedDeduplication: "true",
    VisibilityTimeout: "600",
  });
  const messages = range(30).map((number) => ({ MessageBody: `${number}`, MessageGroupId: `${number % 3}` }));
  await sendAll(url, messages);
  await sendAll(url, messages);
  const groups = [[], [], []];
  const handleMessageBatch = async (batch) => {
    for (const message of batch) groups[message.Attributes.MessageGroupId].push(Number(message.Body));
    return batch;
  };
  await consume(url, { batchSize: 4, messageSystemAttributeNames: ["MessageGroupId"], handleMessageBatch });
  assert.deepEqual(groups, range(3).map((group) => range(10).map((index) => 3 * index + group)));
});

test("typed attributes return as they were sent", async () => {
  const QueueUrl = await createQueue("typed");
  const MessageAttributes = {
    text: { DataType: "String", StringValue: "größe" },
    price: { DataType: "Number.float", StringValue: "9.5" },
    image: { DataType: "Binary.png", BinaryValue: Uint8Array.of(0, 255, 16, 10) },
  };
  const sent = await sqs.sendMessage({ QueueUrl, MessageBody: "body", MessageAttributes });
  assert.equal(sent.MD5OfMessageAttributes, md5OfAttributes(MessageAttributes));
  const { Messages: [message] } = await sqs.receiveMessage({
    QueueUrl,
    WaitTimeSeconds: 20,
    MessageAttributeNames: ["All"],
    MessageSystemAttributeNames: ["All"],
  });
  assert.equal(message.MessageId, sent.MessageId);
  assert.deepEqual(message.MessageAttributes, MessageAttributes);
  assert.equal(message.MD5OfMessageAttributes, sent.MD5OfMessageAttributes);
  assert.equal(message.Attributes.ApproximateReceiveCount, "1");
  assert.match(message.Attributes.SentTimestamp, /^\d{13}$/);
});

test("the heartbeat of sqs-consumer extends a lease", async () => {
  const url = await createQueue("heartbeat");
  await sqs.sendMessage({ QueueUrl: url, MessageBody: "slow" });
  const client = new aws.SQS({ endpoint, maxAttempts: 1 });
  let extensions = 0;
  let allowDelete;
  const extended = new Promise((resolve) => (allowDelete = resolve));
  const count = (next, context) => async (input) => {
    const output = await next(input);
    if (context.commandName === "ChangeMessageVisibilityCommand" && ++extensions === 1) allowDelete();
    return output;
  };
  client.middlewareStack.add(count);
  const handleMessage = (message) => extended.then(() => message);
  await consume(url, { sqs: client, visibilityTimeout: 600, heartbeatInterval: 2, handleMessage });
  assert.ok(extensions >= 1);
});

test("errors arrive as the SDK's classes, with their Query codes", async () => {
  const QueueUrl = await createQueue("errors", { DelaySeconds: "1" });
  const fails = (call, type, Code) =>
    assert.rejects(call, (error) => {
      assert.ok(error instanceof type, error);
      assert.deepEqual([error.Code, error.$fault], [Code, "client"]);
      return true;
    });
  const entry = (Id) => ({ Id, MessageBody: "body" });
  const legacy = (code) => `AWS.SimpleQueueService.${code}`;

  await fails(sqs.getQueueUrl({ QueueName: "missing" }), aws.QueueDoesNotExist, legacy("NonExistentQueue"));
  await fails(createQueue("errors", { DelaySeconds: "2" }), aws.QueueNameExists, "QueueAlreadyExists");
  await fails(sqs.deleteMessage({ QueueUrl, ReceiptHandle: "x" }), aws.ReceiptHandleIsInvalid,
    "ReceiptHandleIsInvalid");
  await fails(sqs.sendMessage({ QueueUrl, MessageBody: "\0" }), aws.InvalidMessageContents,
    "InvalidMessageContents");
  await fails(sqs.sendMessageBatch({ QueueUrl, Entries: [entry("a"), entry("a")] }),
    aws.BatchEntryIdsNotDistinct, legacy("BatchEntryIdsNotDistinct"));
  await fails(sqs.sendMessageBatch({ QueueUrl, Entries: range(11).map((number) => entry(`${number}`)) }),
    aws.TooManyEntriesInBatchRequest, legacy("TooManyEntriesInBatchRequest"));
  await fails(sqs.setQueueAttributes({ QueueUrl, Attributes: { SqsManagedSseEnabled: "true" } }),
    aws.UnsupportedOperation, legacy("UnsupportedOperation"));

  const credentials = { accessKeyId: process.env.AWS_ACCESS_KEY_ID, secretAccessKey: "wrong" };
  await fails(new aws.SQS({ endpoint, credentials, maxAttempts: 1 }).listQueues({}), aws.SQSServiceException,
    "SignatureDoesNotMatch");
});

test("failing messages are dead-lettered, and a move task returns them", async () => {
  const dead = await createQueue("dead");
  const SourceArn = await attribute(dead, "QueueArn");
  const url = await createQueue("work", {
    VisibilityTimeout: "600",
    RedrivePolicy: JSON.stringify({ deadLetterTargetArn: SourceArn, maxReceiveCount: 2 }),
  });
  assert.deepEqual((await sqs.listDeadLetterSourceQueues({ QueueUrl: dead })).queueUrls, [url]);
  await sendAll(url, ["a", "b", "c"].map((MessageBody) => ({ MessageBody })));

  const attempts = [];
  const fail = async (message) => {
    attempts.push(message.Body);
    throw new Error("the handler fails");
  };
  await consume(url, { terminateVisibilityTimeout: true, handleMessage: fail },
    async () => (await depth(dead)) === 3);
  assert.deepEqual(attempts.sort(), ["a", "a", "b", "b", "c", "c"]);

  await sqs.startMessageMoveTask({ SourceArn });
  const task = async () => (await sqs.listMessageMoveTasks({ SourceArn })).Results[0];
  await waitUntil(async () => (await task()).Status === "COMPLETED");
  assert.equal((await task()).ApproximateNumberOfMessagesMoved, 3);
  assert.deepEqual([await depth(dead), await depth(url)], [0, 3]);
});

test("a move task can be cancelled, and loses nothing", async () => {
  const [source, target] = [await createQueue("move-source"), await createQueue("move-target")];
  const SourceArn = await attribute(source, "QueueArn");
  const DestinationArn = await attribute(target, "QueueArn");
  const RedrivePolicy = JSON.stringify({ deadLetterTargetArn: SourceArn, maxReceiveCount: 1 });
  await sqs.setQueueAttributes({ QueueUrl: target, Attributes: { RedrivePolicy } });
  await sendAll(target, range(300).map((number) => ({ MessageBody: `${number}` })));
  await waitUntil(async () => {
    await sqs.receiveMessage({ QueueUrl: target, MaxNumberOfMessages: 10, VisibilityTimeout: 0 });
    return (await depth(source)) === 300;
  });

  const { TaskHandle } = await sqs.startMessageMoveTask({
    SourceArn,
    DestinationArn,
    MaxNumberOfMessagesPerSecond: 1,
  });
  await waitUntil(async () => (await depth(target)) > 0);
  await sqs.cancelMessageMoveTask({ TaskHandle });
  const task = async () => (await sqs.listMessageMoveTasks({ SourceArn })).Results[0];
  await waitUntil(async () => (await task()).Status === "CANCELLED");
  const moved = (await task()).ApproximateNumberOfMessagesMoved;
  assert.ok(moved < 300);
  assert.deepEqual([await depth(source), await depth(target)], [300 - moved, moved]);
});
