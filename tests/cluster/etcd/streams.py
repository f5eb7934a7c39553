"""streams.py renewals|resumes URL: sends many requests on one stream of the JSON gateway."""
import base64
import http.client
import json
import sys


def encode(text):
    return base64.b64encode(text.encode()).decode()


def send(path, *requests):
    connection = http.client.HTTPConnection(sys.argv[2].split("//")[1], timeout=60)
    connection.request("POST", "/v3/" + path, "".join(map(json.dumps, requests)))
    return connection.getresponse()


def put(*keys):
    puts = [{"request_put": {"key": encode(key)}} for key in keys]
    return int(json.load(send("kv/txn", {"success": puts}))["header"]["revision"])


def renewals():
    """Each renewal gets its own answer, in order, even among unknown and repeated leases."""
    known = range(1, 41)
    for lease in known:
        assert send("lease/grant", {"ID": lease, "TTL": 1000 + lease}).status == 200
    asked = [*known] * 4 + [99, 7, 98, 97, 8, 8] + [*known]
    answers = [json.loads(line)["result"]
               for line in send("lease/keepalive", *({"ID": lease} for lease in asked))]
    got = [(int(answer["ID"]), int(answer.get("TTL", 0))) for answer in answers]
    assert got == [(lease, 1000 + lease if lease in known else 0) for lease in asked], got


def resumes():
    """Watchers of keys and prefixes resume from their own revisions, some with the same range."""
    history = []
    for i in range(300):
        keys = [f"svc/{i % 30}" + "/a" * (i % 4 == 0), f"busy/{i % 50}"]
        revision = put(*keys)
        history += [(revision, key) for key in keys]
    ranges = [(f"svc/{i}", "") for i in range(30)] + [(f"svc/{i}/", f"svc/{i}0") for i in range(30)]
    ranges += [("svc/2", "")] * 10 + [("busy/", "busy0")] * 10
    requests, wanted = [], {}
    for number, (key, end) in enumerate(ranges, 1):
        start = history[number * 37 % 400][0]
        requests.append({"create_request": {"key": encode(key), "range_end": encode(end),
                                            "start_revision": start, "watch_id": number}})
        wanted[number] = [(revision, changed) for revision, changed in history
                          if revision >= start and (changed == key or key <= changed < end)]
    stream, got = send("watch", *requests), {number: [] for number in wanted}
    while sum(map(len, got.values())) < sum(map(len, wanted.values())):
        answer = json.loads(stream.readline())["result"]
        got[int(answer["watch_id"])] += [
            (int(event["kv"]["mod_revision"]), base64.b64decode(event["kv"]["key"]).decode())
            for event in answer.get("events", ())]
    assert got == wanted, got


{"renewals": renewals, "resumes": resumes}[sys.argv[1]]()
