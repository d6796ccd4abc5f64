-- Documents, each with its first updates in one piece.
CREATE TABLE documents (
    name TEXT PRIMARY KEY,
    -- An update in the format of Yjs.
    state BLOB NOT NULL,
    -- The last update that is in it, by number.
    merged INTEGER NOT NULL,
    -- Up to this number, updates are kept nowhere else.
    dropped INTEGER NOT NULL,
    -- Bytes of the updates that are not in it.
    rest INTEGER NOT NULL,
    -- Nanoseconds since the epoch.
    changed_at INTEGER NOT NULL
) STRICT;

CREATE INDEX documents_by_dropped ON documents (dropped);

-- Updates as they came. One without bytes says that the document was deleted.
CREATE TABLE document_updates (
    number INTEGER PRIMARY KEY AUTOINCREMENT,
    name TEXT NOT NULL,
    bytes BLOB NOT NULL
) STRICT;

-- Who had written in documents that were deleted. Copies that have their edits must not bring them back.
CREATE TABLE document_graves (
    name TEXT PRIMARY KEY,
    -- A state vector in the format of Yjs.
    authors BLOB NOT NULL,
    -- The update that says so.
    number INTEGER NOT NULL
) STRICT;

CREATE INDEX document_updates_by_name ON document_updates (name, number);
