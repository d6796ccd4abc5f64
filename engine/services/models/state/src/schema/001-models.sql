-- A deleted model keeps its row, so that its numbers are not given again and nodes hear of its end.
CREATE TABLE models (
    name     TEXT PRIMARY KEY,
    -- The index in the log of its last change.
    revision INTEGER NOT NULL,
    -- JSON.
    record   TEXT NOT NULL
) STRICT;
CREATE INDEX models_by_revision ON models (revision);

CREATE TABLE model_versions (
    name   TEXT NOT NULL,
    number INTEGER NOT NULL,
    -- The hashes of its blobs. Without a sample, that one is empty.
    file   TEXT NOT NULL,
    sample TEXT NOT NULL,
    -- JSON.
    record TEXT NOT NULL,
    PRIMARY KEY (name, number)
) STRICT;

-- Files and samples in parts, named by the SHA-256 of the whole.
CREATE TABLE model_blobs (
    hash   TEXT NOT NULL,
    start  INTEGER NOT NULL,
    -- Seconds since 1970.
    stored INTEGER NOT NULL,
    bytes  BLOB NOT NULL,
    PRIMARY KEY (hash, start)
) STRICT;

-- The log of predictions. A page holds some that one run of a node has made with one model.
CREATE TABLE model_pages (
    name    TEXT NOT NULL,
    -- The bytes of all pages of this model so far, this one included.
    place   INTEGER NOT NULL,
    writer  INTEGER NOT NULL,
    -- The number of its first prediction.
    first   INTEGER NOT NULL,
    entries BLOB NOT NULL,
    PRIMARY KEY (name, place)
) STRICT;
CREATE INDEX model_pages_by_writer ON model_pages (name, writer, first);
