-- Writes that are still in a journal, and that a merged write has already replaced: those of `actor` up to `number`, to this key.
CREATE TABLE clock_replaced (
    actor INTEGER NOT NULL,
    name TEXT NOT NULL,
    number INTEGER NOT NULL,
    PRIMARY KEY (name, actor)
) STRICT, WITHOUT ROWID;

CREATE INDEX clock_replaced_by_actor ON clock_replaced (actor, number);

-- The Riak buckets whose properties differ from the defaults. `properties` is a JSON object of those that do.
CREATE TABLE clock_buckets (
    name TEXT PRIMARY KEY,
    properties TEXT NOT NULL
) STRICT;

CREATE TABLE clock_counters (
    name TEXT PRIMARY KEY,
    value INTEGER NOT NULL
) STRICT;
