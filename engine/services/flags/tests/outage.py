"""Evaluates the flag `color` through a client library for each line of its input.

Usage: outage.py FACE PORT: FACE is ofrep, flagd, in-process, unleash or growthbook.
The application's default is `default`.
"""

import sys
import tempfile

face, port = sys.argv[1], int(sys.argv[2])
url = f"http://127.0.0.1:{port}"


def openfeature():
    from clients import connect
    from openfeature import api

    client = connect(face, port)
    return lambda: client.get_string_value("color", "default"), api.shutdown


def unleash():
    from UnleashClient import UnleashClient

    cache = tempfile.mkdtemp()
    client = UnleashClient(
        url=f"{url}/api", app_name="test", cache_directory=cache, refresh_interval=1, request_retries=0
    )
    client.initialize_client()
    return lambda: client.get_variant("color").get("payload", {}).get("value", "default"), client.destroy


def growthbook():
    from growthbook import GrowthBook

    client = GrowthBook(api_host=url, client_key="default", cache_ttl=1)

    def evaluate():
        client.load_features()
        return client.get_feature_value("color", "default")

    return evaluate, client.destroy


evaluate, end = {"unleash": unleash, "growthbook": growthbook}.get(face, openfeature)()
for _ in sys.stdin:
    print(evaluate(), flush=True)
end()
