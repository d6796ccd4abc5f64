-- One row, once the cluster merges edits by generation.
CREATE TABLE document_generations (
    id INTEGER PRIMARY KEY CHECK (id = 1)
) STRICT;

-- One row, once a restore or a recovery has invalidated the positions of the change feed. Each raises `epoch`.
CREATE TABLE document_feed (
    id INTEGER PRIMARY KEY CHECK (id = 1),
    epoch INTEGER NOT NULL
) STRICT;

-- The tokens of `user` for a document are revoked if they were issued before revocation `number`. An empty `user` means all.
CREATE TABLE document_revocations (
    name TEXT NOT NULL,
    user TEXT NOT NULL,
    -- At least the time of the revocation, in nanoseconds since the epoch, so that it also grows across a restore.
    number INTEGER NOT NULL,
    PRIMARY KEY (name, user)
) STRICT, WITHOUT ROWID;

CREATE INDEX document_revocations_by_number ON document_revocations (number);
