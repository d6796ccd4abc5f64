-- The last write of each actor that the tables reflect. Actor 0 has no writes: its row activates the service's journal.
CREATE TABLE IF NOT EXISTS journal_merged (
    service TEXT NOT NULL,
    actor INTEGER NOT NULL,
    sequence INTEGER NOT NULL,
    PRIMARY KEY (service, actor)
) STRICT, WITHOUT ROWID;

-- The first parts of writes that take several commands.
CREATE TABLE IF NOT EXISTS journal_fragments (
    service TEXT NOT NULL,
    actor INTEGER NOT NULL,
    sequence INTEGER NOT NULL,
    start INTEGER NOT NULL,
    bytes BLOB NOT NULL,
    PRIMARY KEY (service, actor, sequence, start)
) STRICT;
