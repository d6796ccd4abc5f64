-- Queries that analysts write every day, over the tables of `column_data.py`. Each has a name, and a completely ordered result.

-- count with a filter
SELECT count(*) FROM events WHERE kind = 'purchase' AND amount > 100;

-- daily totals
SELECT date_trunc('day', time)::date AS day, count(*), sum(amount) FROM events GROUP BY 1 ORDER BY 1;

-- monthly totals by label
SELECT to_char(time, 'YYYY-MM') AS month, count(*) FROM events GROUP BY 1 ORDER BY 1;

-- totals by hour of day
SELECT extract(hour FROM time)::int AS hour, avg(latency) FROM events GROUP BY 1 ORDER BY 1;

-- last ten rows
SELECT * FROM events ORDER BY time DESC, id LIMIT 10;

-- slowest requests
SELECT id, url, latency FROM events ORDER BY latency DESC, id LIMIT 20;

-- percentiles by group
SELECT country, percentile_cont(0.5) WITHIN GROUP (ORDER BY latency), percentile_cont(0.99) WITHIN GROUP (ORDER BY latency)
FROM events GROUP BY 1 ORDER BY 1;

-- latest row per user
SELECT count(*), sum(amount)
FROM (SELECT amount, row_number() OVER (PARTITION BY user_id ORDER BY time DESC, id) AS n FROM events) latest WHERE n = 1;

-- moving average
SELECT max(mean) FROM (SELECT avg(latency) OVER (ORDER BY id ROWS 6 PRECEDING) AS mean FROM events) moving;

-- previous row per user
SELECT count(*) FROM (SELECT kind, lag(kind) OVER (PARTITION BY user_id ORDER BY id) AS previous FROM events) steps
WHERE kind = 'purchase' AND previous = 'view';

-- JSON field
SELECT properties::json ->> 'browser' AS browser, count(*) FROM events GROUP BY 1 ORDER BY 1;

-- distinct users by day
SELECT time::date AS day, count(DISTINCT user_id) FROM events GROUP BY 1 ORDER BY 1;

-- top users
SELECT user_id, sum(amount) AS total FROM events GROUP BY 1 ORDER BY 2 DESC, 1 LIMIT 10;

-- top pages
SELECT url, count(*) FROM events GROUP BY 1 ORDER BY 2 DESC, 1 LIMIT 10;

-- text search
SELECT count(*) FROM events WHERE url LIKE '%/abc%';

-- join and group
SELECT plan, count(*), sum(amount) FROM events JOIN users ON users.id = user_id GROUP BY 1 ORDER BY 1;

-- users without a purchase
SELECT count(*) FROM users WHERE NOT EXISTS (SELECT 1 FROM events WHERE user_id = users.id AND kind = 'purchase');

-- left join from the smaller table
SELECT plan, count(events.id) FROM users LEFT JOIN events ON user_id = users.id GROUP BY 1 ORDER BY 1;

-- rollup
SELECT country, kind, sum(amount) FROM events GROUP BY ROLLUP (country, kind) ORDER BY 1 NULLS LAST, 2 NULLS LAST;

-- conditional counts
SELECT country, count(*) FILTER (WHERE kind = 'view'), sum(CASE WHEN latency > 500 THEN 1 ELSE 0 END)
FROM events GROUP BY 1 ORDER BY 1;

-- one user's history
SELECT id, time, kind FROM events WHERE user_id = 123456 ORDER BY time, id;
