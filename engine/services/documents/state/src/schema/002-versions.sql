-- States of documents that somebody kept.
CREATE TABLE document_versions (
    name TEXT NOT NULL,
    version TEXT NOT NULL,
    -- Nanoseconds since the epoch.
    kept_at INTEGER NOT NULL,
    -- The whole document, as an update in the format of Yjs.
    state BLOB NOT NULL,
    PRIMARY KEY (name, version)
) STRICT;
