-- The raises of each experiment's traffic. Times are microseconds since 1970.
CREATE TABLE experiment_ramps (
    id TEXT NOT NULL,
    traffic REAL NOT NULL,
    started_at INTEGER NOT NULL,
    author TEXT NOT NULL,
    PRIMARY KEY (id, traffic)
) STRICT, WITHOUT ROWID;
