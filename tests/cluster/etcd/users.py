"""users.py FUNCTION PORT...: runs one step of test_etcd_auth.c through etcd's JSON API.

The story "enable" comes first. Its user "app" may read and write below "a/", and write "w"."""
import base64
import http.client
import json
import os
import signal
import sys

NO_USER, DENIED, NO_SPACE, BAD_TOKEN = 3, 7, 8, 16
PORTS = [int(port) for port in sys.argv[2:]]


def b64(text):
    return base64.b64encode(text.encode()).decode()


def post(port, token, path, **body):
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=30)
    connection.request("POST", "/v3/" + path, json.dumps(body),
                       {"Authorization": token} if token else {})
    return connection.getresponse()


def read(response):
    answer = json.loads(response.readline())
    return answer.get("result", answer)


def call(port, token, path, code=0, **body):
    answer = read(post(port, token, path, **body))
    assert answer.get("code", 0) == code, (port, path, body, answer)
    return answer


def login(port, name):
    return call(port, None, "auth/authenticate", name=name, password="word")["token"]


def watch(port, token, key):
    stream = post(port, token, "watch", create_request={"key": b64(key)})
    assert "canceled" not in read(stream)
    return stream


def enable_auth():
    port = PORTS[0]
    early = watch(PORTS[-1], None, "a/1")
    for name in "root", "app":
        call(port, None, "auth/user/add", name=name, password="word")
        call(port, None, "auth/role/add", name=name)
        call(port, None, "auth/user/grant", user=name, role=name)
    for kind, key, end in ("READWRITE", "a/", "a0"), ("WRITE", "w", ""):
        call(port, None, "auth/role/grant", name="app",
             perm={"permType": kind, "key": b64(key), "range_end": b64(end)})
    call(port, None, "auth/user/add", 3, name="empty")
    call(port, None, "auth/user/add", 3, name="hashed", password="x", hashedPassword="y")
    call(port, None, "auth/user/add", 3, name="n" * 256, password="x")
    call(port, None, "auth/enable")
    call(port, login(port, "app"), "kv/put", key=b64("a/1"))
    assert "user name is empty" in read(early)["cancel_reason"]


def assert_login_is_required():
    token = login(PORTS[0], "app")
    for port in PORTS:
        call(port, None, "kv/range", NO_USER, key=b64("a/1"), serializable=True)
        call(port, None, "cluster/member/list", NO_USER)
        call(port, token, "kv/range", DENIED, key=b64("w"))
        call(port, token, "kv/compaction", DENIED, revision=1)
        assert call(port, token, "kv/range", key=b64("a/1"))["count"] == "1"


def assert_auth_changes_apply_immediately():
    """Each change holds on the next member immediately."""
    root, app = login(PORTS[0], "root"), login(PORTS[0], "app")
    for turn in range(30):
        here, there = PORTS[turn % 3], PORTS[(turn + 1) % 3]
        stream = watch(there, app, "a/1")
        call(here, root, "auth/user/revoke", name="app", role="app")
        call(there, app, "kv/range", DENIED, key=b64("a/1"))
        call(there, app, "kv/put", DENIED, key=b64("a/1"))
        call(here, root, "kv/put", key=b64("a/1"))
        assert "permission denied" in read(stream)["cancel_reason"]
        call(here, root, "auth/user/grant", user="app", role="app")
        call(there, app, "kv/range", key=b64("a/1"), serializable=True)
    stream = watch(PORTS[1], app, "a/1")
    call(PORTS[0], root, "auth/user/changepw", name="app", password="word")
    call(PORTS[2], app, "kv/put", BAD_TOKEN, key=b64("a/1"))
    call(PORTS[0], root, "kv/put", key=b64("a/1"))
    assert read(stream)["events"]
    call(PORTS[0], root, "auth/role/revoke", role="app", key=b64("a/"), range_end=b64("a0"))
    assert read(stream)["canceled"]


def assert_permissions_are_enforced():
    port = PORTS[0]
    root, app = login(port, "root"), login(port, "app")
    nested = {"request_txn": {"failure": [{"request_range": {"key": b64("w")}}]}}
    call(port, app, "kv/txn", DENIED, success=[{"request_put": {"key": b64("a/1")}}, nested])
    call(port, None, "lease/grant", NO_USER, ID=7, TTL=600)
    call(port, app, "lease/grant", ID=7, TTL=600)
    call(port, app, "kv/put", key=b64("w"), lease=7)
    assert call(port, app, "lease/keepalive", ID=7)["TTL"] == "600"
    call(port, app, "lease/timetolive", ID=7)
    call(port, app, "lease/timetolive", DENIED, ID=7, keys=True)
    call(port, app, "lease/leases", DENIED)
    call(port, root, "kv/put", key=b64("z"), lease=7)
    call(port, app, "lease/keepalive", DENIED, ID=7)
    call(port, app, "lease/revoke", DENIED, ID=7)
    for path in "lock/lock", "election/campaign", "election/leader", "election/observe":
        call(port, app, path, DENIED, name=b64("b"))
    own = call(port, app, "lock/lock", name=b64("a/lock"))["key"]
    call(port, app, "lock/unlock", key=own)
    leader = call(port, root, "election/campaign", name=b64("b"))["leader"]
    call(port, app, "lock/unlock", DENIED, key=leader["key"])
    call(port, app, "election/proclaim", DENIED, leader=leader)
    call(port, app, "election/resign", DENIED, leader=leader)


def assert_all_clients_are_refused():
    for port in PORTS:
        for path in "kv/range", "kv/put", "lease/grant", "auth/enable", "auth/authenticate":
            assert "above or below" in call(port, None, path, DENIED, key=b64("k"))["message"]
        assert read(post(port, None, "watch", create_request={"key": b64("k")}))["canceled"]


def assert_recreating_a_user_cancels_its_watch():
    """The second node is paused, so it applies the deletion and the new user in one go."""
    port, lagging, pid = *PORTS, int(os.environ["LAGGING_PID"])
    root = login(port, "root")
    stream = watch(lagging, login(port, "app"), "a/1")
    os.kill(pid, signal.SIGSTOP)
    call(port, root, "auth/user/delete", name="app")
    call(port, root, "auth/user/add", name="app", password="other")
    call(port, root, "auth/user/grant", user="app", role="app")
    call(port, root, "kv/put", key=b64("a/1"))
    os.kill(pid, signal.SIGCONT)
    answer = read(stream)
    assert answer.get("canceled"), answer


def write_as_app_until_refused():
    """The user "app" writes in the way that WAY names, and is refused within a quota of 16 MiB."""
    port, way = PORTS[0], os.environ["WAY"]
    root, app = login(port, "root"), login(port, "app")
    for n in range(1, 80):
        key = b64("a/1" if way == "replace" else f"a/{n}")
        put = {"key": key, "value": base64.b64encode(os.urandom(200000)).decode()}
        if way == "lease":
            put["lease"] = call(port, app, "lease/grant", TTL=600)["ID"]
        answer = read(post(port, app, "kv/txn", success=[{"request_put": put}]))
        if "code" in answer:
            break
        if way == "lease":
            call(port, app, "lease/revoke", ID=put["lease"])
        if way == "delete":
            call(port, app, "kv/deleterange", key=key)
    assert answer.get("code") == NO_SPACE and n > 30, (n, answer)
    call(port, app, "kv/put", NO_SPACE, **put)
    call(port, root, "kv/put", **put)
    call(port, app, "kv/deleterange", key=key)


def assert_no_login_is_required():
    for port in PORTS:
        call(port, None, "kv/put", key=b64("k"))


globals()[sys.argv[1]]()
