"""Jobs on a server, and the frontier through URLFrontier's generated stubs."""

import json
import os
import subprocess
import sys
import time
import urllib.error
import urllib.request
from pathlib import Path

import grpc
from commands import tree
from grpc_tools import protoc
from support import DATA, ENGINE, Case, Site, page

NODES = [line.split(" ", 2) for line in os.environ["NODES"].splitlines()]
ENDPOINTS = [f"127.0.0.1:{port}" for port, *_ in NODES]


class Jobs(Case):
    def ask(self, *arguments, code=0):
        return self.engine(*arguments, "--endpoint", ENDPOINTS[0], code=code).stdout

    def job(self, job):
        return json.loads(self.ask("crawl", "show", job, "--json"))

    def test_a_job_fills_search_columns_an_archive_and_a_backup(self):
        site = Site(tree(40))
        job = self.ask("crawl", "start", site.url, "--delay", "20ms", "--index", "site", "--archive").strip()
        self.until(lambda: len(site.asked) > 10)
        self.assertIn("paused", self.ask("crawl", "pause", job))
        self.ask("crawl", "resume", job)
        self.until(lambda: self.job(job)["status"] == "finished")
        self.assertEqual(sorted(site.paths()), sorted(site.pages))
        self.assertIn(f"{site.url}/17", self.ask("search", "query", "site", "p17", "--json"))
        self.assertRegex(self.ask("sql", f"select count(*) from holdfast.crawl_pages where job = '{job}' and status = 200"), r"\b40\b")
        self.assertEqual(self.engine("warc", next(Path(NODES[0][2]).rglob(f"{job}.warc.gz"))).stdout.count("\tresponse\t200"), 40)
        self.assertIn("40 URLs", self.ask("sitemap", "--job", job))
        site.pages["/1"] = 403, {}, ""
        partial = self.ask("crawl", "start", site.url).strip()
        self.until(lambda: self.job(partial)["status"] == "finished")
        self.assertIn("status 403", self.engine("--endpoint", ENDPOINTS[0], "sitemap", "--job", partial, code=1).stderr)
        self.ask("crawl", "delete", partial)
        with self.assertRaisesRegex(urllib.error.HTTPError, "404"):
            urllib.request.urlopen(f"http://{ENDPOINTS[0]}/sitemaps/{job}/sitemap.xml")

        for _ in range(2):
            self.ask("backup", "backup")
        self.engine("restore", "backup", "--data", "restored")
        command = [ENGINE, "serve", "--data", "restored", "--listen", "127.0.0.1:0", "--peer-listen", "127.0.0.1:0", "--log-format", "json"]
        with subprocess.Popen(command, cwd=self.folder, stderr=subprocess.PIPE, text=True) as restored:
            try:
                address = next(line for line in restored.stderr if '"serving"' in line).split('"clients":"')[1].split('"')[0]
                self.assertEqual(self.engine("crawl", "pages", job, "--endpoint", address).stdout, self.ask("crawl", "pages", job))
            finally:
                restored.kill()
        self.ask("crawl", "delete", job)
        self.ask("crawl", "show", job, code=1)

    def test_a_job_says_why_it_does_not_go_on(self):
        def late(path):
            """/8 is asked for beside /7, and its answer comes after the refusal."""
            time.sleep(0.5 if path == "/8" else 0)
            return page("p8") if path == "/8" else (404, {}, "")

        site = Site({**tree(9), "/7": (429, {"Retry-After": "3000"}, ""), "/8": None}, late)
        self.ask("crawl", "start", site.url, "--index", "MySite", code=1)
        job = self.ask("crawl", "start", site.url, "--max-pages", 3).strip()
        self.until(lambda: self.job(job)["status"] == "finished")
        self.ask("crawl", "resume", job, code=1)
        self.ask("crawl", "resume", job, "--max-pages", 100)
        self.until(lambda: self.job(job)["pages"] == 8)
        self.until(lambda: "is owed a pause" in self.ask("crawl", "show", job))
        self.assertIn(f'holdfast_crawl_urls{{crawl="{job}",state="read"}}', urllib.request.urlopen(f"http://{ENDPOINTS[0]}/metrics").read().decode())
        self.ask("crawl", "delete", job)

    def test_a_job_that_cannot_write_raises_an_alarm_and_loses_nothing(self):
        site = Site({**tree(5), "/robots.txt": (200, {}, "User-agent: *\nCrawl-delay: 0.2")})
        job = self.ask("crawl", "start", site.url, "--archive", "--max-pages", 1).strip()
        self.until(lambda: self.job(job)["status"] == "finished")
        archive = next(Path(NODES[0][2]).rglob(f"{job}.warc.gz"))
        archive.rename(self.folder / "aside")
        archive.mkdir()
        self.ask("crawl", "resume", job, "--max-pages", 100)
        self.until(lambda: self.job(job)["is_stuck"])
        self.assertIn("crawl-stuck", self.ask("status"))
        archive.rmdir()
        (self.folder / "aside").rename(archive)
        self.ask("crawl", "resume", job)
        self.until(lambda: self.job(job)["status"] == "finished")
        self.assertEqual(self.engine("warc", archive).stdout.count("\tresponse\t200"), 6)

    def test_a_published_sitemap_follows_its_site(self):
        site = Site({"/": page("home")})
        job = self.ask("crawl", "start", site.url, "--revisit", "1s", "--publish-sitemap").strip()
        self.until(lambda: self.job(job)["pages"] == 1)
        served = lambda: urllib.request.urlopen(f"http://{ENDPOINTS[0]}/sitemaps/{job}/sitemap.xml").read().decode()
        self.assertEqual(served().count("<url>"), 1)
        site.pages.update({"/": page("home", "/new"), "/new": page("new")})
        self.until(lambda: "/new<" in served())
        self.ask("crawl", "delete", job)


class Frontier(Case):
    def setUp(self):
        super().setUp()
        protoc.main(["protoc", f"-I{DATA}", f"--python_out={self.folder}", f"--grpc_python_out={self.folder}", "urlfrontier.proto"])
        sys.path.insert(0, str(self.folder))
        import urlfrontier_pb2
        import urlfrontier_pb2_grpc

        self.pb = urlfrontier_pb2
        self.stubs = [urlfrontier_pb2_grpc.URLFrontierStub(grpc.insecure_channel(endpoint)) for endpoint in ENDPOINTS]

    def test_urls_are_put_leased_and_removed(self):
        pb, (one, two, three) = self.pb, self.stubs
        found = lambda url, **more: pb.URLItem(discovered=pb.DiscoveredURLItem(info=pb.URLInfo(url=url, **more)))
        known = lambda url, at=0: pb.URLItem(known=pb.KnownURLItem(info=pb.URLInfo(url=url), refetchable_from_date=at))
        put = lambda stub, *items: [ack.status for ack in stub.PutURLs(iter(items))]
        get = lambda stub, **more: [info.url for info in stub.GetURLs(pb.GetParams(**more))]
        a, b = [f"https://a.example/{n}" for n in (3, 1, 2)], "https://b.example/"
        self.assertEqual((get(one), list(one.ListCrawls(pb.Local()).values), one.GetActive(pb.Local()).state), ([], [], True))
        one.SetDelay(pb.QueueDelayParams(delay_requestable=0))
        metadata = {"depth": pb.StringList(values=["1", "2"])}
        self.assertEqual(put(one, *map(found, a), found(b, metadata=metadata), found(a[0]), found("no url")), [0, 0, 0, 0, 1, 1])
        self.assertEqual(list(two.ListQueues(pb.Pagination(start=1)).values), ["b.example"])
        self.assertEqual(list(two.GetURLStatus(pb.URLStatusRequest(url=b)).known.info.metadata["depth"].values), ["1", "2"])
        self.assertEqual(len(two.ListNodes(pb.Empty()).values), 3)

        # A leased URL is given to nobody else, and counts against its queue's share.
        self.assertEqual(get(two, max_urls_per_queue=2, delay_requestable=600), [a[0], a[1], b])
        self.assertEqual(get(three, max_urls_per_queue=2), [])
        stats = three.GetStats(pb.QueueWithinCrawlParams())
        self.assertEqual((stats.size, stats.inProcess, stats.numberOfQueues, stats.crawlID), (4, 3, 2, "DEFAULT"))
        put(three, known(a[0]), known(a[1], int(time.time()) + 3600), known(b, 1))
        self.assertEqual(get(one, key="a.example", delay_requestable=1), [a[2]])
        self.assertEqual(self.until(lambda: get(one, key="a.example", delay_requestable=600)), [a[2]])

        one.BlockQueueUntil(pb.BlockQueueParams(key="b.example", time=int(time.time()) + 3600))
        self.assertEqual(get(two), [])
        one.BlockQueueUntil(pb.BlockQueueParams(key="b.example"))
        one.SetActive(pb.Active(state=False))
        self.assertEqual(get(two), [])
        one.SetActive(pb.Active(state=True))
        one.SetDelay(pb.QueueDelayParams(key="b.example", delay_requestable=3600))
        self.assertEqual(get(two, anyCrawlID=pb.AnyCrawlID()), [b])
        put(one, found(b + "next"), found(a[0] + "/next"))
        one.SetCrawlLimit(pb.CrawlLimitParams(key="a.example", limit=1))
        self.assertEqual(get(two), [])

        for call, request, name in (
            (one.DeleteCrawl, pb.DeleteCrawlMessage(value="DEFAULT", local=True), "`local`"),
            (one.DeleteQueue, pb.QueueWithinCrawlParams(key="b.example", local=True), "`local`"),
            (one.SetActive, pb.Active(local=True), "`local`"),
            (one.BlockQueueUntil, pb.BlockQueueParams(key="b.example", local=True), "`local`"),
            (one.SetCrawlLimit, pb.CrawlLimitParams(key="b.example", local=True), "`local`"),
            (one.SetDelay, pb.QueueDelayParams(crawlID="other"), "`crawlID`"),
        ):
            with self.assertRaises(grpc.RpcError) as rejected:
                call(request)
            self.assertIn(name, rejected.exception.details())
        self.assertTrue(one.GetActive(pb.Local(local=True)).state)

        batches = (pb.DiscoveredBatch(ID=str(n), items=[pb.URLInfo(url=f"https://c.example/{n}/{m}", crawlID="big") for m in range(500)]) for n in range(20))
        self.assertEqual([(ack.ID, list(ack.statuses)) for ack in two.PutDiscovered(batches)], [(str(n), [0] * 500) for n in range(20)])
        self.assertEqual(three.CountURLs(pb.CountUrlParams(crawlID="big", filter="EXAMPLE/9/", ignoreCase=True)).value, 500)
        self.assertEqual(len(list(three.ListURLs(pb.ListUrlParams(crawlID="big", start=9950)))), 50)
        self.assertEqual([one.PurgeURLs(pb.PurgeUrlParams(crawlID="big", days=days)).value for days in (1, 0)], [0, 10_000])
        self.assertEqual(one.DeleteQueue(pb.QueueWithinCrawlParams(key="b.example")).value, 2)
        self.assertEqual(one.DeleteCrawl(pb.DeleteCrawlMessage(value="DEFAULT")).value, 4)
        self.assertEqual(list(two.ListCrawls(pb.Local()).values), ["big"])
        with self.assertRaises(grpc.RpcError) as refused:
            two.GetURLStatus(pb.URLStatusRequest(url=b))
        self.assertEqual(refused.exception.code(), grpc.StatusCode.NOT_FOUND)
