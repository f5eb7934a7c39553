"""A minimal blocking gRPC client. etcd's JSON gateway would add a proxy to each measured call."""
import socket
import struct
from collections import deque
from itertools import islice

from cluster import WAIT_S, Unmeasured

DATA, HEADERS, RST_STREAM, SETTINGS, PING, WINDOW_UPDATE = 0, 1, 3, 4, 6, 8
ACK = END_STREAM = 1
END_HEADERS = INITIAL_WINDOW_SIZE = 4
FRAME_BYTES, FIRST_WINDOW, LARGE_WINDOW = 16384, 65535, 1 << 30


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
        found[tag >> 3] = bytes(islice(rest, number)) if tag & 7 else number
    return found


def frame(kind, flags, stream, payload=b""):
    return struct.pack(">IBI", len(payload) << 8 | kind, flags, stream) + payload


class Stream:
    """One call. `messages` has the responses that have arrived and were not taken yet."""

    def __init__(self, number, method):
        self.number, self.method, self.ended = number, method, False
        self.credit, self.data, self.messages = 0, bytearray(), deque()

    def add(self, payload):
        self.data += payload
        while len(self.data) >= (end := 5 + int.from_bytes(self.data[1:5], "big")):
            self.messages.append(bytes(self.data[5:end]))
            del self.data[:end]


class Client:
    def __init__(self, port):
        self.socket = socket.create_connection(("127.0.0.1", port), WAIT_S)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.input, self.streams, self.last = self.socket.makefile("rb"), {}, -1
        self.window = self.stream_window = FIRST_WINDOW
        self.socket.sendall(
            b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
            + frame(SETTINGS, 0, 0, struct.pack(">HI", INITIAL_WINDOW_SIZE, LARGE_WINDOW))
            + frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", LARGE_WINDOW)))

    def close(self):
        self.input.close()
        self.socket.close()

    def read_frame(self):
        if len(head := self.input.read(9)) < 9:
            raise Unmeasured("the server has closed the connection")
        size_and_kind, flags, number = struct.unpack(">IBI", head)
        kind, payload = size_and_kind & 255, self.input.read(size_and_kind >> 8)
        stream = self.streams.get(number)
        if kind in (SETTINGS, PING) and not flags & ACK:
            self.socket.sendall(frame(kind, ACK, 0, payload if kind == PING else b""))
        if kind == SETTINGS:
            settings = dict(struct.iter_unpack(">HI", payload))
            self.stream_window = settings.get(INITIAL_WINDOW_SIZE, self.stream_window)
        elif kind == WINDOW_UPDATE and number == 0:
            self.window += int.from_bytes(payload, "big")
        elif kind == WINDOW_UPDATE and stream:
            stream.credit += int.from_bytes(payload, "big")
        elif kind == DATA:
            stream.add(payload)
        if stream and (kind == RST_STREAM or kind == HEADERS and flags & END_STREAM):
            self.streams.pop(number).ended = True

    def open(self, method, request, last=True):
        """Begins a call of etcdserverpb. Unless `last` is true, send() can add requests."""
        headers = {":method": "POST", ":scheme": "http", ":path": "/etcdserverpb." + method,
                   ":authority": "localhost", "content-type": "application/grpc", "te": "trailers"}
        block = "".join(f"\0{len(name):c}{name}{len(value):c}{value}"
                        for name, value in headers.items())
        self.last += 2
        stream = self.streams[self.last] = Stream(self.last, method)
        self.send(stream, [request], last, frame(HEADERS, END_HEADERS, self.last, block.encode()))
        return stream

    def send(self, stream, requests, last=False, output=b""):
        rest = memoryview(b"".join(struct.pack(">BI", 0, len(one)) + one for one in requests))
        while rest and not stream.ended:
            size = min(len(rest), FRAME_BYTES, self.window, self.stream_window + stream.credit)
            if size > 0:
                flags = END_STREAM if last and size == len(rest) else 0
                output += frame(DATA, flags, stream.number, rest[:size])
                rest, self.window = rest[size:], self.window - size
                stream.credit -= size
            self.socket.sendall(output)
            output = b""
            if size <= 0:
                self.read_frame()

    def receive(self, stream):
        """Returns the next response of a call, undecoded."""
        while not stream.messages:
            if stream.ended:
                raise Unmeasured(f"{stream.method} has failed")
            self.read_frame()
        return stream.messages.popleft()

    def call(self, method, request):
        """Calls a method, and returns the fields of the response."""
        return fields(self.receive(self.open(method, request)))

    def call_many(self, method, requests, width=1):
        """Makes a call for each request, `width` at a time, and returns the undecoded responses."""
        waiting, responses = deque(), []
        for request in requests:
            waiting.append(self.open(method, request))
            if len(waiting) == width:
                responses.append(self.receive(waiting.popleft()))
        return responses + [self.receive(stream) for stream in waiting]
