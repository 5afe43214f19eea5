"""A DNS server on 127.0.0.1 that knows one name, whose address is 127.0.0.1. Usage: mock_dns.py NAME"""

import socket
import struct
import sys

HEADER_SIZE = 12
TYPE_A = 1
NO_SUCH_NAME = 3


def reply_to(query: bytes, known: bytes) -> bytes:
    name_end = query.index(0, HEADER_SIZE) + 1
    is_known = query[HEADER_SIZE:name_end].lower() == known
    answer = b""
    if is_known and struct.unpack_from("!H", query, name_end)[0] == TYPE_A:
        answer = known + struct.pack("!HHIH", TYPE_A, 1, 60, 4) + socket.inet_aton("127.0.0.1")
    flags = 0x8180 | (0 if is_known else NO_SUCH_NAME)
    header = query[:2] + struct.pack("!HHHHH", flags, 1, 1 if answer else 0, 0, 0)
    return header + query[HEADER_SIZE:name_end + 4] + answer


def main() -> None:
    known = b"".join(bytes([len(label)]) + label for label in sys.argv[1].encode().split(b".")) + b"\0"
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as server:
        server.bind(("127.0.0.1", 53))
        print("ready", flush=True)
        while True:
            query, client = server.recvfrom(512)
            server.sendto(reply_to(query, known), client)


if __name__ == "__main__":
    main()
