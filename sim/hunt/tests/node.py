"""A node of Maelstrom's protocol, for tests: it floods what is broadcast, and passes keys on to the service `lin-kv`.

With the argument `forgetful` it sends each message once, whatever becomes of it; with `alone` it keeps keys for itself.
With `parrot` it answers an echo with the wrong type.
"""
import json
import sys
import threading

how = sys.argv[1] if len(sys.argv) > 1 else ""
lock = threading.Lock()
name, nodes, number = None, [], 0
known, keys, waiting, owed = set(), {}, {}, {}


def send(to, body):
    print(json.dumps({"src": name, "dest": to, "body": body}), flush=True)


def tell_again():
    while True:
        lock.acquire()
        for (to, message) in list(owed):
            send(to, {"type": "flood", "message": message})
        lock.release()
        threading.Event().wait(0.3)


def alone(body):
    key = str(body["key"])
    if body["type"] == "write":
        keys[key] = body["value"]
    elif key not in keys:
        return {"type": "error", "code": 20, "text": "no such key"}
    elif body["type"] == "read":
        return {"type": "read_ok", "value": keys[key]}
    elif keys[key] != body["from"]:
        return {"type": "error", "code": 22, "text": "another value"}
    else:
        keys[key] = body["to"]
    return {"type": body["type"] + "_ok"}


for line in sys.stdin:
    message = json.loads(line)
    source, body = message["src"], message["body"]
    kind = body["type"]
    with lock:
        answer = {}
        if "in_reply_to" in body:
            to, answered = waiting.pop(body["in_reply_to"])
            send(to, {**body, "in_reply_to": answered})
            continue
        if kind == "init":
            name, nodes = body["node_id"], body["node_ids"]
            if how != "forgetful":
                threading.Thread(target=tell_again, daemon=True).start()
        elif kind == "echo":
            answer = {"echo": body["echo"]}
            if how == "parrot":
                answer["type"] = "echo"
        elif kind in ("broadcast", "flood"):
            if kind == "flood":
                send(source, {"type": "heard", "message": body["message"]})
            if body["message"] not in known:
                known.add(body["message"])
                for node in nodes:
                    if node not in (name, source):
                        owed[(node, body["message"])] = True
                        send(node, {"type": "flood", "message": body["message"]})
        elif kind == "heard":
            owed.pop((source, body["message"]), None)
        elif kind == "read" and "key" not in body:
            answer = {"messages": sorted(known)}
        elif "key" in body and how == "alone":
            answer = alone(body)
        elif "key" in body:
            number += 1
            waiting[number] = (source, body["msg_id"])
            send("lin-kv", {**body, "msg_id": number})
            continue
        if kind not in ("flood", "heard"):
            send(source, {"type": kind + "_ok", **answer, "in_reply_to": body["msg_id"]})
