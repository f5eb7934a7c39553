"""stopping.py cancels|writers URL...: gRPC clients that cancel calls, or whose servers stop."""
import contextlib
import itertools
import os
import socket
import struct
import sys
import threading
import time

PORTS = [int(url.rsplit(":", 1)[1]) for url in sys.argv[2:]]
DATA, HEADERS, RESET, SETTINGS, GOAWAY, WINDOW = 0, 1, 3, 4, 7, 8
END_STREAM, END_HEADERS = 1, 4


class Client:
    def __init__(self, port):
        self.socket = socket.create_connection(("127.0.0.1", port), 60)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.reader = self.socket.makefile("rb")
        self.stream, self.last = -1, None
        self.socket.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
        self.send(SETTINGS, 0, 0)
        self.send(WINDOW, 0, 0, struct.pack(">I", 1 << 30))

    def send(self, kind, flags, stream, body=b""):
        head = len(body).to_bytes(3, "big") + struct.pack(">BBI", kind, flags, stream)
        self.socket.sendall(head + body)

    def call(self, method, message, flags):
        """Returns True after an answer, or False if GOAWAY says that the call was not begun."""
        self.stream += 2
        headers = (b":path", b"/etcdserverpb." + method), (b"content-type", b"application/grpc")
        # If the server has closed an idle connection, its GOAWAY is still waiting to be read.
        with contextlib.suppress(BrokenPipeError):
            self.send(HEADERS, END_HEADERS, self.stream,
                      b"".join(bytes([0, len(k)]) + k + bytes([len(v)]) + v for k, v in headers))
            self.send(DATA, flags, self.stream, struct.pack(">BI", 0, len(message)) + message)
        while self.last is None or self.stream <= self.last:
            size, kind, got, stream = struct.unpack(">IBBI", b"\0" + self.reader.read(9))
            body = self.reader.read(size)
            if kind == GOAWAY:
                self.last, error = struct.unpack(">II", body[:8])
                assert error == 0, error
            if (kind, stream) == (DATA, self.stream):
                return True
            assert not (stream == self.stream and got & END_STREAM), body
        return False


def cancels():
    client = Client(PORTS[0])
    for _ in range(3000):
        assert client.call(b"Watch/Watch", b"\n\3\n\1k", 0)
        client.send(RESET, 0, client.stream, struct.pack(">I", 8))


def write(number, stored, unknown):
    """Like etcd's client, it stays with one member until that one sends it away."""
    keys = (b"%d-%d" % (number, i) for i in itertools.count())
    for port in itertools.islice(itertools.cycle(PORTS), number, None):
        if os.path.exists("stop"):
            return
        try:
            client = Client(port)
        except ConnectionError:
            continue
        while client.last is None and not os.path.exists("stop"):
            key = next(keys)
            try:
                if client.call(b"KV/Put", b"\n" + bytes([len(key)]) + key, END_STREAM):
                    stored.append(key.decode())
            except (OSError, struct.error, AssertionError) as error:
                unknown.append((key, error))
                break
            # A stopping member closes the connections of the slow writers while they pause.
            time.sleep(0.01 if number % 8 else 0.5)
        client.socket.close()
        client.reader.close()


def writers():
    """Writes until the file "stop" exists. Then lists the acknowledged keys in "stored"."""
    stored, unknown = [], []
    threads = [threading.Thread(target=write, args=(i, stored, unknown)) for i in range(64)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    with open("stored.new", "w") as out:
        print(*sorted(stored), *unknown, sep="\n", file=out)
    os.rename("stored.new", "stored")


{"cancels": cancels, "writers": writers}[sys.argv[1]]()
