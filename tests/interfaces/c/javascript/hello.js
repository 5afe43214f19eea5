// Uses the C interface through koffi, and exits with open handles. Usage: node hello.js LIBRARY DIRECTORY
const assert = require("node:assert/strict");
const { promisify } = require("node:util");
const koffi = require("koffi");

const library = koffi.load(process.argv[2]);
const errorText = library.func("const char* peerq_error_text(void*)");
const freeError = library.func("void peerq_error_free(void*)");
const messageBody = library.func("void* peerq_message_body(void*, _Out_ size_t*)");

// Calls on a worker thread, and throws the error.
function checked(name, parameters) {
  const call = promisify(library.func(`int ${name}(${parameters}, _Out_ void**)`).async);
  return async (...values) => {
    const error = [null];
    if ((await call(...values, error)) === 0) return;
    const text = errorText(error[0]);
    freeError(error[0]);
    throw new Error(text);
  };
}
const open = checked("peerq_open", "const char*, void*, _Out_ void**");
const declare = checked("peerq_declare_queue", "void*, const char*, void*, _Out_ void**");
const send = checked("peerq_send", "void*, const void*, size_t, void*, void*");
const receive = checked("peerq_receive", "void*, void*, _Out_ void**");
const settle = checked("peerq_settle", "void*, int, void*");
const ACK = 1;

async function main() {
  const [service, queue, message, size] = [[null], [null], [null], [0]];
  await open(process.argv[3], null, service);
  await declare(service[0], "jobs", null, queue);
  await send(queue[0], Buffer.from("hello"), 5, null, null);
  await receive(queue[0], null, message);
  const bytes = messageBody(message[0], size);
  const body = Buffer.from(koffi.decode(bytes, "uint8_t", size[0])).toString();
  assert.equal(body, "hello");
  await settle(message[0], ACK, null);
  await assert.rejects(send(null, Buffer.from("x"), 1, null, null), /the argument 'queue' is null/);
  console.log(`received: ${body}`);
}
main();
