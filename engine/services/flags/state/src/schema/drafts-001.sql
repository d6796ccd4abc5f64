-- Flag files that are not in force.
CREATE TABLE flag_drafts (
    id INTEGER PRIMARY KEY AUTOINCREMENT,
    set_name TEXT NOT NULL,
    definition TEXT NOT NULL,
    note TEXT NOT NULL,
    author TEXT NOT NULL,
    -- The version of the set that the draft was made from; 0 if there was none.
    base INTEGER NOT NULL,
    -- Nanoseconds since the epoch.
    proposed_at INTEGER NOT NULL
) STRICT;

-- Sets that change only when somebody else than the author approves.
CREATE TABLE flag_protected_sets (set_name TEXT PRIMARY KEY) STRICT, WITHOUT ROWID;
