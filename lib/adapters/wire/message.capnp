# A message, which its producer encodes once. Layout: docs/contributing/wire_formats.md. Add fields at the
# end, and never change or reuse a number.
#
# The checksum detects accidents but not forgery, so a reader also requires at least two whole, aligned words,
# a root struct directly after its pointer, and the limits below. Traversal is limited to twice the words of
# the message plus 16, and nesting to 16. Anything else is `message_invalid`, including a cycle, a capability,
# an inflated list or a pointer to another segment.
@0x98f7d948c6aabcc5;

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("peerq::wire::schema");

struct Message {
  # XXH3-64(words 2 to the end) xor (root pointer * 0x9e3779b97f4a7c15), which covers every bit.
  checksum @0 :UInt64;
  body @1 :Data;
  # Null if the message has none of these, so that a plain one does not pay for them.
  extras @2 :Extras;

  struct Extras {
    attributes @0 :List(Attribute);  # At most 64.
    replyTo @1 :Text;  # At most 80 characters.
    correlationId @2 :Data;  # At most 128 bytes.
  }

  struct Attribute {
    key @0 :Text;  # 1 to 128 printable ASCII characters.
    value @1 :Data;
  }
}
