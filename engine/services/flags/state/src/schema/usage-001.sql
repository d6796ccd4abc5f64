-- Times are nanoseconds since the epoch.
CREATE TABLE flag_usage (
    set_name TEXT NOT NULL,
    flag TEXT NOT NULL,
    -- Empty if callers got their own default.
    variant TEXT NOT NULL,
    evaluations INTEGER NOT NULL,
    bulk_evaluations INTEGER NOT NULL,
    first_at INTEGER NOT NULL,
    updated_at INTEGER NOT NULL,
    -- The last evaluation that was not part of a bulk request.
    evaluated_at INTEGER,
    PRIMARY KEY (set_name, flag, variant)
) STRICT, WITHOUT ROWID;

-- The libraries that have fetched a set to evaluate it locally.
CREATE TABLE flag_libraries (
    set_name TEXT NOT NULL,
    library TEXT NOT NULL,
    first_at INTEGER NOT NULL,
    fetched_at INTEGER NOT NULL,
    PRIMARY KEY (set_name, library)
) STRICT, WITHOUT ROWID;
