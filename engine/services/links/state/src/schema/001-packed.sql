-- Links that are pending or alive when they are found. A row in links_links with the same id supersedes one.
CREATE TABLE links_packed (
    -- The id of the last link in the row. The ids of both tables form one sequence.
    last INTEGER PRIMARY KEY,
    job INTEGER NOT NULL,
    -- The target that is the page.
    source INTEGER NOT NULL,
    -- A postcard list, in id order.
    links BLOB NOT NULL
) STRICT;
CREATE INDEX links_packed_by_job ON links_packed (job, last);

-- The packed links whose target has no verdict yet.
CREATE TABLE links_waiting (
    job INTEGER NOT NULL,
    target INTEGER NOT NULL,
    -- The id of the first link in the row.
    first INTEGER NOT NULL,
    -- The id and the fragment of each link, as concatenated postcard values.
    links BLOB NOT NULL,
    PRIMARY KEY (job, target, first)
) STRICT, WITHOUT ROWID;
