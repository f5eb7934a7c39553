"""hostile.py clients|http1|costs|strangers|waiters URL: sends odd input and floods."""
import base64
import contextlib
import http.client
import json
import os
import re
import resource
import socket
import ssl
import struct
import sys
import time

PORT = int(sys.argv[2].rsplit(":", 1)[1])
DATA, HEADERS, SETTINGS, PING = 0, 1, 4, 6
END_STREAM, END_HEADERS = 1, 4


def connect(source="127.0.0.1"):
    return socket.create_connection(("127.0.0.1", PORT), 60, (source, 0))


def post(client, path, body, **headers):
    client.request("POST", "/v3/" + path, body, headers)
    response = client.getresponse()
    return response.status, json.loads(response.read())


def await_close(sock, data=b""):
    try:
        sock.sendall(data)
        while sock.recv(65536):
            pass
    except ConnectionError:
        pass


def frame(kind, flags, stream, payload=b""):
    return len(payload).to_bytes(3, "big") + struct.pack(">BBI", kind, flags, stream) + payload


PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(SETTINGS, 0, 0)


def call(stream, method, message):
    path = method if method.startswith(b"/") else b"/etcdserverpb." + method
    headers = (b":path", path), (b"content-type", b"application/grpc")
    block = b"".join(bytes([0, len(k)]) + k + bytes([len(v)]) + v for k, v in headers)
    return frame(HEADERS, END_HEADERS, stream, block) + frame(DATA, END_STREAM, stream, message)


def fails(method, message):
    """Returns whether the call ends with a status and without a message."""
    with connect() as sock, sock.makefile("rb") as reader:
        sock.sendall(PREFACE + call(1, method, message))
        while (head := reader.read(9))[3] != HEADERS:
            reader.read(int.from_bytes(head[:3], "big"))
        return bool(head[4] & END_STREAM)


def framed(message):
    return struct.pack(">BI", 0, len(message)) + message


def clients():
    good = http.client.HTTPConnection("127.0.0.1", PORT, 60)
    value = base64.b64encode(bytes(1 << 20)).decode()
    assert post(good, "kv/put", json.dumps({"key": "aw==", "value": value}))[0] == 200
    for body in "{", "[]", '{"key":1}', '{"key":"*"}', '{"key":"aw==","limit":"1x"}', "{}{}":
        assert "malformed" in post(good, "kv/range", body)[1]["error"], body
    for copies in 2, 3:
        large = '{"key":"aw==","value":"%s"}' % ("AAAA" * 300000 * copies)
        assert post(good, "kv/put", large)[1]["message"] == "etcdserver: request is too large"
    nested = '{"success":[{"request_txn":' * 30 + "{}" + "}]}" * 30
    assert "too many operations" in post(good, "kv/txn", nested)[1]["error"]
    assert post(good, "maintenance/defragment", "{}")[1]["code"] == 12
    assert post(good, "kv/range", '{"key":"aw=="}', Origin="http://example.org")[0] == 403

    assert not fails(b"KV/Range", framed(b"\n\1x"))
    for message in b"", b"\0\0", framed(b"\n\5x"), framed(b"\n\1x")[:-1], b"\0\x7f\0\0\0":
        assert fails(b"KV/Range", message), message
    assert fails(b"KV/Other", framed(b""))
    await_close(connect(), b"neither protocol\r\n\r\n")
    await_close(connect(), PREFACE + frame(DATA, 0, 0, b"x"))

    # This client never opens its window, so its 300 responses of 1 MiB stay in the server.
    reads = (call(2 * i + 1, b"KV/Range", framed(b"\n\1k")) for i in range(300))
    await_close(connect(), PREFACE + b"".join(reads))

    deaf = connect()
    deaf.sendall(PREFACE + call(1, b"Watch/Watch", framed(b"\n\3\n\1k")))
    watcher = http.client.HTTPConnection("127.0.0.1", PORT, 60)
    watcher.request("POST", "/v3/watch", '{"create_request":{"key":"aw=="}}')
    events = watcher.getresponse()
    assert json.loads(events.readline())["result"]["created"]
    for _ in range(3):
        assert post(good, "kv/put", json.dumps({"key": "aw==", "value": value}))[0] == 200
        assert json.loads(events.readline())["result"]["events"][0]["kv"]["value"] == value


def request(path, body=b"", headers=b"", version=b"1.1"):
    return (b"POST /v3/%s HTTP/%s\r\nHost: a\r\nContent-Length: %d\r\n%s\r\n%s"
            % (path, version, len(body), headers, body))


def response(reader):
    """Returns the status, the header Connection, and the body if its size is known."""
    status = int(reader.readline().split()[1])
    headers = http.client.parse_headers(reader)
    return status, headers["Connection"], reader.read(int(headers.get("Content-Length", 0)))


def chunk(reader):
    return reader.read(int(reader.readline(), 16) + 2)[:-2]


def http1():
    """Uses the parts of HTTP/1 that http.client does not use, or hides."""
    key = b'{"key":"aA=="}'
    good = http.client.HTTPConnection("127.0.0.1", PORT, 60)
    with connect() as sock, sock.makefile("rb") as reader:
        sock.sendall(request(b"kv/put", key) * 1000)
        revisions = [int(json.loads(response(reader)[2])["header"]["revision"])
                     for _ in range(1000)]
        assert revisions == sorted(set(revisions))

        for before in 0, 2:
            sock.sendall(request(b"kv/range", key) * before +
                         request(b"kv/range", key, b"Expect: 100-continue\r\n")[:-len(key)])
            assert [response(reader)[0] for _ in range(before + 1)] == [200] * before + [100]
            sock.sendall(key)
            assert response(reader)[:2] == (200, "keep-alive")

        sock.sendall(request(b"kv/range?a=b", key, b"Connection: Upgrade\r\nUpgrade: h2c\r\n"))
        assert b"kvs" in response(reader)[2]
        sock.sendall(request(b"kv/range", key, b"Padding: %s\r\n" % (b"a" * 16000)))
        assert b"kvs" in response(reader)[2]
        sock.sendall(request(b"kv/range", key, b"origin:\r\n"))
        assert response(reader)[0] == 403

        sock.sendall(request(b"lease/keepalive", b'{"ID":1}{"ID":2}'))
        assert response(reader)[:2] == (200, "keep-alive")
        assert [json.loads(chunk(reader))["result"]["ID"] for _ in range(2)] == ["1", "2"]
        assert chunk(reader) == b""

        # Each message of a stream is one chunk, however large it is. etcd3gw relies on that.
        sock.sendall(request(b"watch", b'{"create_request":%s}' % key))
        assert response(reader)[0] == 200 and b"created" in chunk(reader)
        value = encode("v" * (1 << 20))
        assert post(good, "kv/put", json.dumps({"key": "aA==", "value": value}))[0] == 200
        assert json.loads(chunk(reader))["result"]["events"][0]["kv"]["value"] == value
        # Requests cannot pile up behind a stream.
        await_close(sock, request(b"kv/range", key) * 10000)

    # http.client sends a body of unknown size in chunks.
    assert post(good, "kv/deleterange", iter([key[:5], key[5:]]))[1]["deleted"] == "1"

    last = (request(b"kv/range", key, b"Connection: close\r\n"),
            request(b"kv/range", key, version=b"1.0"))
    for data in last:
        with connect() as sock, sock.makefile("rb") as reader:
            sock.sendall(data)
            assert response(reader)[0] == 200 and reader.read() == b"", data
    with connect() as sock, sock.makefile("rb") as reader:
        sock.sendall(request(b"lease/keepalive", b'{"ID":1}', version=b"1.0"))
        assert response(reader)[:2] == (200, "close") and json.load(reader)["result"]["ID"] == "1"
    with connect() as sock, sock.makefile("rb") as reader:
        sock.sendall(b"HEAD /health HTTP/1.1\r\nConnection: close\r\n\r\n")
        head, _, body = reader.read().partition(b"\r\n\r\n")
        assert head.startswith(b"HTTP/1.1 200 ") and body == b"", (head, body)
    bad_requests_get_an_error(key)


def bad_requests_get_an_error(key):
    malformed = 400, "close", b"the request is not valid HTTP/1.1\n"
    too_large = 431, "close", b"the URL and the headers exceed 80 KiB\n"
    for data, expected in (
            (b"malformed\r\n\r\n", malformed),
            (request(b"kv/range", key, b"Content-Length: %d\r\n" % len(key)), malformed),
            (b"GET /health HTTP/1.1\r\nPadding: " + b"a" * 200000, too_large),
            (b"GET /health HTTP/1.1\r\nPadding:" + b" " * 200000, too_large),
            (b"GET /health HTTP/1.1\r\n" + b"Padding: abc\r\n" * 10000 + b"\r\n", too_large),
            (b"GET /" + b"a" * 100000 + b" HTTP/1.1\r\n\r\n", too_large)):
        for good_before in 0, 1:
            with connect() as sock, sock.makefile("rb") as reader:
                sock.sendall(request(b"kv/range", key) * good_before + data)
                assert all(response(reader)[0] == 200 for _ in range(good_before))
                assert response(reader) == expected and reader.read() == b"", data[:40]
    # A client that sends its whole request before it reads must not be cut off.
    with connect() as sock, sock.makefile("rb") as reader:
        sock.sendall(b"GET /health HTTP/1.1\r\nPadding: " + b"a" * 8000000)
        assert response(reader) == too_large
    # A refused client can't keep its connection by sending more.
    with connect() as sock, contextlib.suppress(ConnectionError):
        for _ in range(600):
            sock.sendall(b"malformed\r\n")
            time.sleep(0.1)
        raise AssertionError("the connection is still open")


def encode(text):
    return base64.b64encode(text.encode()).decode()


def waiters():
    """Lets more calls wait for a lock than may be in flight. The holder must still get through."""
    good = http.client.HTTPConnection("127.0.0.1", PORT, 60)
    for lease in 1, 2:
        post(good, "lease/grant", json.dumps({"ID": lease, "TTL": 600}))
    held = post(good, "lock/lock", json.dumps({"name": encode("job"), "lease": 1}))[1]["key"]
    lock = framed(b"\x0a\x03job\x10\x02")
    crowd = []
    for _ in range(17):
        # Each client connects when its turn comes, because the node closes silent connections.
        crowd.append(sock := connect())
        sock.sendall(PREFACE + b"".join(call(2 * i + 1, b"/v3lockpb.Lock/Lock", lock)
                                        for i in range(1000)) + frame(PING, 0, 0, bytes(8)))
        with sock.makefile("rb") as reader:
            while (head := reader.read(9))[3] != PING:
                assert head[3] != HEADERS, "a call has ended while the lock is held"
                reader.read(int.from_bytes(head[:3], "big"))
        # This write follows those of the calls, so the store's own limit is never reached.
        assert post(good, "kv/put", json.dumps({"key": encode("a")}))[0] == 200
    assert post(good, "lock/unlock", json.dumps({"key": held}))[0] == 200
    leader = post(good, "election/leader", json.dumps({"name": encode("job")}))[1]
    assert leader["kv"]["key"] == encode("job/2"), leader
    for path in "lock/lock", "election/leader":
        assert post(good, path, json.dumps({"name": encode("n" * 5000)}))[0] == 400
    assert post(good, "election/observe", "")[0] == 400
    assert not fails(b"/grpc.health.v1.Health/Check", framed(b""))
    assert fails(b"/grpc.health.v1.Health/Check", framed(b"\x0a\x01x"))


def peak_megabytes():
    with open(f"/proc/{os.environ['DAEMON']}/status") as status:
        return next(int(line.split()[1]) for line in status if "VmHWM" in line) >> 10


def costs():
    """Sends small requests that would cost the node much time or memory."""
    good = http.client.HTTPConnection("127.0.0.1", PORT, 60)

    def txn(operations):
        nested = [{"request_txn": {"success": operations[i:i + 64]}}
                  for i in range(0, len(operations), 64)]
        return post(good, "kv/txn", json.dumps({"success": nested}))[1].get("error", "")

    def puts(keys):
        return txn([{"request_put": {"key": encode(key)}} for key in keys])

    def deletions(count):
        return txn([{"request_delete_range": {"key": encode("d/"), "range_end": encode("d0")}}]
                   * count)

    # Each of these keys needs 2,000 directories, whose paths take 4 MB.
    assert "too expensive" in puts(f"{i}/" + "a/" * 2000 + "a" for i in range(10))
    assert not puts(["/" * 999])
    # Deleted keys stay in the index, and each deletion of their range visits them.
    for first in 0, 1500:
        assert not puts(f"d/{first + i}" for i in range(1500))
    assert not deletions(2)
    assert "too expensive" in deletions(1900)

    # One event of 1 MiB goes to 1,000 streams that never read.
    with connect() as deaf, deaf.makefile("rb") as reader:
        watches = (call(2 * i + 1, b"Watch/Watch", framed(b"\n\3\n\1k")) for i in range(1000))
        deaf.sendall(PREFACE + b"".join(watches))
        created = 0
        while created < 1000:
            head = reader.read(9)
            reader.read(int.from_bytes(head[:3], "big"))
            created += head[3] == DATA
        before = peak_megabytes()
        put = json.dumps({"key": "aw==", "value": encode("v" * (1 << 20))})
        assert post(good, "kv/put", put)[0] == 200
        await_close(deaf)
    # A sanitizer's shadow memory multiplies the figure, so only the plain build is judged by it.
    with open(f"/proc/{os.environ['DAEMON']}/maps") as maps:
        sanitized = re.search(r"lib[at]san", maps.read())
    assert sanitized or peak_megabytes() - before < 700, peak_megabytes()


def strangers():
    context = ssl.create_default_context(cafile="ca.crt")
    context.load_cert_chain("client.crt", "client.key")
    old, new = (http.client.HTTPSConnection("127.0.0.1", PORT, timeout=60, context=context)
                for _ in range(2))
    assert post(old, "maintenance/status", "")[0] == 200
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    silent = [connect("127.0.0.2") for _ in range(1200)]
    for client in old, new:
        assert post(client, "maintenance/status", "")[0] == 200
    await_close(silent[0])


{"clients": clients, "http1": http1, "costs": costs, "strangers": strangers,
     "waiters": waiters}[sys.argv[1]]()
