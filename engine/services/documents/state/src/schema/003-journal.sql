-- The merged state of a document, which supersedes `documents.state`. SQLite rewrites a whole row when one column changes.
CREATE TABLE document_states (
    name TEXT PRIMARY KEY,
    -- Nanoseconds since the epoch.
    merged_at INTEGER NOT NULL,
    state BLOB NOT NULL
) STRICT;

-- The number of each user's last update to a document.
CREATE TABLE document_authors (
    name TEXT NOT NULL,
    user TEXT NOT NULL,
    number INTEGER NOT NULL,
    PRIMARY KEY (name, user)
) STRICT, WITHOUT ROWID;

-- Further columns of `document_versions`. Older versions have no row.
CREATE TABLE document_history (
    name TEXT NOT NULL,
    version TEXT NOT NULL,
    -- The last update in the version.
    number INTEGER NOT NULL,
    is_automatic INTEGER NOT NULL,
    -- A JSON array of the users who had edited the document since the previous version.
    authors TEXT NOT NULL,
    PRIMARY KEY (name, version)
) STRICT;

-- The last update that each consumer of the change feed has processed.
CREATE TABLE document_cursors (
    consumer TEXT PRIMARY KEY,
    number INTEGER NOT NULL
) STRICT;

-- The key that signs tokens.
CREATE TABLE document_secret (
    id INTEGER PRIMARY KEY CHECK (id = 1),
    secret BLOB NOT NULL
) STRICT;
