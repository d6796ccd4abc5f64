"""Other Gnutella programs, unchanged, with our nodes. They carry lists of public hosts, so they need a network with only loopback."""

import json
import os
import random
import shlex
import socket
import subprocess
import time

from node import NodeCase

OURS, THEIRS = "127.0.0.1:6346", "127.0.0.1:6411"
SONG, NOTES = random.Random(1).randbytes(3_000_000), random.Random(2).randbytes(70_000)


class Foreign(NodeCase):
    service = "gnutella"

    def setUp(self):
        self.assertEqual([name for _, name in socket.if_nameindex() if name.startswith(("e", "w"))], [], "the network is not isolated")
        subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
        super().setUp()
        for name, content in [("theirs/quiet river song.ogg", SONG), ("ours/sketch notes.txt", NOTES)]:
            (self.folder / name).parent.mkdir()
            (self.folder / name).write_bytes(content)

    def launch(self, command, **options):
        with (self.folder / "their-log").open("w") as log:
            process = subprocess.Popen(command, cwd=self.folder, stdout=log, stderr=log, **options)
        self.addCleanup(lambda: process.kill() or process.wait())
        return process

    def start(self, *settings):
        self.serve(f"gnutella.listen={OURS}", *settings)
        self.say("share", "ours")

    def link(self):
        [link] = self.until(lambda: self.ask("GET", "/peers")["links"])
        return link

    def find(self, words):
        search = self.ask("POST", "/searches", {"words": words})
        for _ in range(100):
            if results := self.ask("GET", f"/searches/{search['id']}")["results"]:
                return results
            time.sleep(0.05)

    def fetch_their_song(self):
        [song] = self.until(lambda: self.find("river QUIET"))
        self.assertEqual((song["name"], song["size"]), ("quiet river song.ogg", len(SONG)))
        self.say("get", song["hash"], "-o", "song")
        self.assertEqual((self.folder / "song").read_bytes(), SONG)


class GtkGnutella(Foreign):
    def launch_as(self, mode):
        home = self.folder / "gtk"
        home.mkdir()
        off = ["enable_dht", "enable_upnp", "enable_natpmp", "enable_g2", "enable_guess"]
        on = ["force_local_ip", "bind_to_forced_local_ip", "allow_private_network_connection"]
        lines = [f"{name} = FALSE" for name in off] + [f"{name} = TRUE" for name in on]
        lines += ["listen_port = 6411", 'forced_local_ip = "127.0.0.1"', f"configured_peermode = {mode}", f'shared_dirs = "{self.folder}/theirs"']
        (home / "config_gnet").write_text("\n".join(lines) + "\n")
        # It refuses to run as root.
        self.command = ["unshare", "--user", "--map-user=1000", "--map-group=1000", os.environ["HOLDFAST_GTK_GNUTELLA"]]
        self.environment = {**os.environ, "HOME": str(self.folder), "GTK_GNUTELLA_DIR": str(home)}
        self.launch(self.command + ["--no-supervise"], env=self.environment)
        self.until(lambda: "Shares 1 file" in self.shell("status"))

    def shell(self, line):
        return subprocess.run(self.command + ["--shell"], env=self.environment, input=line + "\n", capture_output=True, text=True).stdout

    def test_as_our_leaf(self):
        self.start()
        self.launch_as(0)
        self.shell(f"node add {OURS}")
        self.assertEqual((self.link()["role"], self.link()["agent"][:12]), ("leaf", "gtk-gnutella"))
        self.fetch_their_song()

    def test_as_our_ultrapeer(self):
        self.start("gnutella.role=leaf")
        self.launch_as(2)
        self.say("peers", "--add", THEIRS)
        self.assertEqual(self.link()["role"], "ultrapeer")
        self.fetch_their_song()

    def test_as_our_neighbour(self):
        self.start()
        self.launch_as(2)
        self.say("peers", "--add", THEIRS)
        self.assertEqual(self.link()["role"], "ultrapeer")
        self.fetch_their_song()


class GnutellaBun(Foreign):
    def exchange(self, is_ultrapeer):
        config = {"listen_ip": "127.0.0.1", "advertised_ip": "127.0.0.1", "listen_port": 6411, "ultrapeer": is_ultrapeer, "data_dir": "."}
        config |= {"downloads_dir": "./theirs", "gwebcache_urls": ["http://127.0.0.1:1/"]}
        (self.folder / "gnutella.json").write_text(json.dumps({"config": config, "state": {}}))
        command = shlex.split(os.environ["HOLDFAST_GNUTELLA_BUN"]) + ["run", "--config", "gnutella.json"]
        # It reads commands only from a terminal.
        keyboard, terminal = os.openpty()
        self.addCleanup(lambda: os.close(keyboard) or os.close(terminal))
        self.launch(command, stdin=terminal)

        def tell(line):
            os.write(keyboard, f"{line}\n".encode())

        self.until(lambda: is_open(THEIRS))
        if is_ultrapeer:
            self.say("peers", "--add", THEIRS)
        else:
            tell(f"connect {OURS}")
        self.assertEqual(self.link()["role"], "ultrapeer" if is_ultrapeer else "leaf")
        self.fetch_their_song()
        tell("query sketch notes")
        self.until(lambda: tell("results") or "sketch notes.txt" in (self.folder / "their-log").read_text())
        tell("download 1")
        fetched = self.folder / "theirs/sketch notes.txt"
        self.until(lambda: fetched.exists() and fetched.read_bytes() == NOTES)

    def test_as_our_leaf(self):
        self.start()
        self.exchange(is_ultrapeer=False)

    def test_as_our_ultrapeer(self):
        self.start("gnutella.role=leaf")
        self.exchange(is_ultrapeer=True)


def is_open(address):
    host, port = address.split(":")
    with socket.socket() as probe:
        return probe.connect_ex((host, int(port))) == 0
