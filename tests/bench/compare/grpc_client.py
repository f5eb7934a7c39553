"""A minimal blocking gRPC client. etcd's JSON gateway would add a proxy to each measured call."""
import socket
import struct

from cluster import WAIT_S, Unmeasured

DATA, HEADERS, SETTINGS, PING, WINDOW_UPDATE = 0, 1, 4, 6, 8
ACK = END_STREAM = 1
END_HEADERS = 4


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def field(number, value):
    """Encodes a protobuf field, which is an integer or bytes."""
    if isinstance(value, int):
        return varint(number << 3) + varint(value)
    return varint(number << 3 | 2) + varint(len(value)) + value


def fields(message):
    """Decodes a protobuf message into a dictionary by field number."""
    def take_varint():
        byte = next(rest)
        return byte if byte < 128 else byte & 127 | take_varint() << 7

    rest, found = iter(message), {}
    for tag in rest:
        number = take_varint()
        found[tag >> 3] = bytes(next(rest) for _ in range(number)) if tag & 7 else number
    return found


def frame(kind, flags, stream, payload=b""):
    return struct.pack(">IBI", len(payload) << 8 | kind, flags, stream) + payload


class Client:
    def __init__(self, port):
        self.socket = socket.create_connection(("127.0.0.1", port), WAIT_S)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.input, self.stream = self.socket.makefile("rb"), -1
        self.socket.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(SETTINGS, 0, 0)
                            + frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", 1 << 30)))

    def call(self, method, request):
        """Calls a method of etcdserverpb, and returns the fields of the response."""
        headers = {":method": "POST", ":scheme": "http", ":path": "/etcdserverpb." + method,
                   ":authority": "localhost", "content-type": "application/grpc", "te": "trailers"}
        block = "".join(f"\0{len(name):c}{name}{len(value):c}{value}"
                        for name, value in headers.items())
        self.stream += 2
        self.socket.sendall(
            frame(HEADERS, END_HEADERS, self.stream, block.encode())
            + frame(DATA, END_STREAM, self.stream, struct.pack(">BI", 0, len(request)) + request))
        response = b""
        while len(head := self.input.read(9)) == 9:
            size_and_kind, flags, _ = struct.unpack(">IBI", head)
            kind, payload = size_and_kind & 255, self.input.read(size_and_kind >> 8)
            if kind in (SETTINGS, PING) and not flags & ACK:
                self.socket.sendall(frame(kind, ACK, 0, payload if kind == PING else b""))
            elif kind == DATA:
                response += payload
            elif kind == HEADERS and flags & END_STREAM:
                break
        if not response:
            raise Unmeasured(f"{method} has failed")
        return fields(response[5:])
