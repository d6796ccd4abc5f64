-- Counts the changes of all sets, so that a node sees at a glance whether there is anything new.
CREATE TABLE flag_changes (
    id INTEGER PRIMARY KEY CHECK (id = 1),
    last INTEGER NOT NULL
) STRICT;

-- Definitions as they were applied. The one with the highest version is in force.
CREATE TABLE flag_definitions (
    set_name TEXT NOT NULL,
    version INTEGER NOT NULL,
    definition TEXT NOT NULL,
    note TEXT NOT NULL,
    author TEXT NOT NULL,
    -- Nanoseconds since the epoch.
    applied_at INTEGER NOT NULL,
    PRIMARY KEY (set_name, version)
) STRICT, WITHOUT ROWID;
