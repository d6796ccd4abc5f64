-- Times are milliseconds: of the log for the crawls of URLFrontier's clients, and of the crawler's clock for jobs.

CREATE TABLE crawl_state (
    -- Results of earlier epochs are refused.
    epoch INTEGER NOT NULL,
    -- The only node that may have requests under way; 0 for none, -1 if that is not known.
    holder INTEGER NOT NULL,
    clock INTEGER NOT NULL,
    -- The settings of URLFrontier's clients.
    is_active INTEGER NOT NULL,
    default_delay INTEGER NOT NULL
) STRICT;
INSERT INTO crawl_state VALUES (0, 0, 0, 1, 1000);

-- A job, or a crawl of URLFrontier's clients. One without a name is being removed.
CREATE TABLE crawl_crawls (
    number INTEGER PRIMARY KEY AUTOINCREMENT,
    is_job INTEGER NOT NULL,
    name TEXT,
    is_running INTEGER NOT NULL,
    job TEXT,
    UNIQUE (name, is_job)
) STRICT;
CREATE INDEX crawl_running ON crawl_crawls (number) WHERE is_running;

-- The URLs from which a job's scope is measured.
CREATE TABLE crawl_roots (
    crawl INTEGER NOT NULL,
    url TEXT NOT NULL,
    PRIMARY KEY (crawl, url)
) STRICT, WITHOUT ROWID;

-- One of crawl 0 is being removed.
CREATE TABLE crawl_queues (
    id INTEGER PRIMARY KEY AUTOINCREMENT,
    crawl INTEGER NOT NULL,
    key TEXT NOT NULL,
    known INTEGER NOT NULL DEFAULT 0,
    open INTEGER NOT NULL DEFAULT 0,
    fetched INTEGER NOT NULL DEFAULT 0,
    most INTEGER NOT NULL DEFAULT 0,
    delay INTEGER,
    ready_at INTEGER NOT NULL DEFAULT 0,
    blocked_until INTEGER NOT NULL DEFAULT 0,
    -- The time from which it has a URL to give.
    next_at INTEGER,
    UNIQUE (crawl, key)
) STRICT;
CREATE INDEX crawl_ripe ON crawl_queues (crawl, next_at) WHERE next_at IS NOT NULL;

CREATE TABLE crawl_urls (
    queue INTEGER NOT NULL,
    url TEXT NOT NULL,
    -- 0 new, 1 scheduled, 2 leased, 3 done.
    state INTEGER NOT NULL,
    -- The place of a new URL in its queue; the time at which another one is due.
    rank INTEGER NOT NULL,
    created INTEGER NOT NULL,
    kind INTEGER NOT NULL,
    depth INTEGER NOT NULL,
    -- The share of PageRank that it has received, and the part of that which it has passed on.
    cash INTEGER NOT NULL,
    spent INTEGER NOT NULL DEFAULT 0,
    attempts INTEGER NOT NULL DEFAULT 0,
    page INTEGER,
    -- A client's metadata, or the trail that has led a job here.
    note BLOB NOT NULL,
    PRIMARY KEY (queue, url)
) STRICT, WITHOUT ROWID;
CREATE INDEX crawl_open ON crawl_urls (queue, state, rank) WHERE state < 3;

CREATE TABLE crawl_pages (
    id INTEGER PRIMARY KEY AUTOINCREMENT,
    crawl INTEGER NOT NULL,
    url TEXT NOT NULL,
    page BLOB NOT NULL,
    facts BLOB
) STRICT;
CREATE INDEX crawl_pages_of ON crawl_pages (crawl, id);

-- Each fingerprint under its four quarters: two that differ in at most three bits share one.
CREATE TABLE crawl_prints (
    queue INTEGER NOT NULL,
    quarter INTEGER NOT NULL,
    page INTEGER NOT NULL,
    simhash INTEGER NOT NULL,
    words INTEGER NOT NULL,
    PRIMARY KEY (queue, quarter, page)
) STRICT, WITHOUT ROWID;

-- Counts URLs that differ only in their dates or in the values of their parameters.
CREATE TABLE crawl_families (
    queue INTEGER NOT NULL,
    family INTEGER NOT NULL,
    members INTEGER NOT NULL,
    PRIMARY KEY (queue, family)
) STRICT, WITHOUT ROWID;

CREATE TABLE crawl_robots (queue INTEGER PRIMARY KEY, copy BLOB NOT NULL) STRICT;

-- The pause that a host is owed after the last request, whichever job has made it.
CREATE TABLE crawl_hosts (name TEXT PRIMARY KEY, pause INTEGER NOT NULL) STRICT, WITHOUT ROWID;
