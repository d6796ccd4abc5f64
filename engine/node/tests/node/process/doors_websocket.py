"""A WebSocket client against a node that asks for keys: doors_websocket.py PORT KEY"""
import json
import sys
import urllib.request

import websocket

port, key = sys.argv[1:]
watch = f"ws://127.0.0.1:{port}/v1/kv/watch?prefix=a"
put = urllib.request.Request(f"http://127.0.0.1:{port}/v1/kv/keys/a", data=b"x", method="PUT")
put.add_header("Authorization", f"ApiKey {key}")

# As a browser sends the key, and as others do.
for url, headers in [(f"{watch}&key={key}", []), (watch, [f"Authorization: Bearer {key}"])]:
    socket = websocket.create_connection(url, timeout=10, header=headers)
    assert json.loads(socket.recv())["type"] == "created"
    urllib.request.urlopen(put).read()
    assert json.loads(socket.recv())["events"][0]["kv"]["key"] == "a"
    socket.ping(b"there?")
    assert socket.recv_data(control_frame=True)[1] == b"there?"
    socket.close()

# Any GET route answers with one message.
socket = websocket.create_connection(f"{watch.replace('watch', 'range')}&key={key}", timeout=10)
assert json.loads(socket.recv())["count"] == 1

for url, status in [(watch, 401), (f"ws://127.0.0.1:{port}/v1/status?key={key}", 403)]:
    try:
        websocket.create_connection(url, timeout=10)
        sys.exit(f"{url} let in")
    except websocket.WebSocketBadStatusException as error:
        assert error.status_code == status, error

# A parameter `key` of the route's own is no API key.
socket = websocket.create_connection(watch.replace("prefix", "key"), timeout=10, header=[f"Authorization: Bearer {key}"])
assert json.loads(socket.recv())["type"] == "created"

# A farewell is answered; what is against the protocol gets the code that says so.
close, code = websocket.ABNF.OPCODE_CLOSE, lambda data: int.from_bytes(data[:2], "big")
socket.send((1000).to_bytes(2, "big"), close)
opcode, data = socket.recv_data(control_frame=True)
assert (opcode, code(data)) == (close, 1000)
socket = websocket.create_connection(f"{watch}&key={key}", timeout=10)
socket.recv()
socket.send("x" * 5000)
opcode, data = socket.recv_data(control_frame=True)
assert (opcode, code(data)) == (close, 1009), data
