-- Times are microseconds since 1970.
CREATE TABLE experiments (
    id TEXT PRIMARY KEY,
    -- JSON, with all defaults written out.
    plan TEXT NOT NULL,
    author TEXT NOT NULL,
    started_at INTEGER,
    stopped_at INTEGER,
    -- From the start: its slots in its layer, the attribute by which they are drawn, and its holdout.
    layer TEXT,
    first_slot INTEGER NOT NULL DEFAULT 0,
    slots INTEGER NOT NULL DEFAULT 0,
    drawn_by TEXT,
    holdout TEXT,
    holdout_share REAL,
    -- From the stop: the reason, and the variant that its flags give since.
    reason TEXT,
    shipped TEXT
) STRICT, WITHOUT ROWID;

CREATE INDEX experiments_running ON experiments (id) WHERE started_at IS NOT NULL AND stopped_at IS NULL;
