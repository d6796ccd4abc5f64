-- The number of the last write. One log orders all writes, so one number is enough to name them.
CREATE TABLE clock_writes (
    id INTEGER PRIMARY KEY CHECK (id = 1),
    -- Never used twice: at least the time of the write, so that a cluster that was recovered without its last writes goes on
    -- above their numbers.
    last INTEGER NOT NULL
) STRICT;

-- Keys that have values. `siblings` is postcard.
CREATE TABLE clock_keys (
    name TEXT PRIMARY KEY,
    siblings BLOB NOT NULL
) STRICT;

-- Events of other systems.
CREATE TABLE clock_events (
    log TEXT NOT NULL,
    host TEXT NOT NULL,
    -- The host's own entry in the clock.
    number INTEGER NOT NULL,
    -- The sum of the clock's entries: greater than that of every cause.
    height INTEGER NOT NULL,
    clock BLOB NOT NULL,
    text TEXT NOT NULL,
    PRIMARY KEY (log, host, number)
) STRICT, WITHOUT ROWID;

CREATE UNIQUE INDEX clock_events_by_height ON clock_events (log, height, host, number);
