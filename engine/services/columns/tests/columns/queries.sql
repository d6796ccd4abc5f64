-- Queries whose rows must come in DuckDB's order, one in each line.
select lower(t), upper(t), length(t), substring(t, 2, 3), substring(t from 3), left(t, 2), right(t, -1), reverse(t), replace(t, 'a', 'xy') from b order by id
select trim(both 'a' from t), lpad(t, 5, '*'), rpad(t, 3, '-'), position('b' in t), split_part(t, ' ', 2), concat(t, k), t || k, concat_ws('-', t, n), starts_with(t, 'a') from b order by id
select t ilike 'b%', t like '!%!_' escape '!', t not like '_', regexp_replace(t, '(a)(.)', '\2\1', 'g'), t like t from b order by id
select round(m), round(m, 1), round(n, -1), floor(m), ceil(m), trunc(f), round(f, 1), sign(m), -m, m * m * m, m / 3, n % 7, m % 2, power(k, 2), sqrt(abs(f)) from b order by id
select cast(m as int), cast(n as text), cast(m as text), cast(f as numeric(6,1)), cast(b as int), try_cast(t as int), cast(k as bool), '12.50'::numeric(5,1) from b order by id
select d + 30, d - date '2024-01-01', d + interval '1 month', d - interval '1 year 2 days 03:04:05', date_trunc('week', d), date_trunc('quarter', d), d::text from b order by id
select extract(year from d), extract(dow from d), extract(isodow from d), extract(week from d), extract(doy from d), extract(epoch from d), date_part('quarter', d), date_diff('month', date '2020-01-31', d) from b order by id
select timestamp '2024-03-31 00:30' - timestamp '2024-01-01 12:00', (timestamptz '2024-07-01 12:00+00' at time zone 'Europe/Berlin'), interval '90 minutes' * 2, make_date(2024, 2, 29)
select k, stddev(f), var_pop(m), median(f), quantile_disc(n, 0.25), bool_and(b), bool_or(b), string_agg(t, ',' order by id), arg_max(id, id * n), corr(n, f), covar_samp(n, f) from a where n <> 0 and n is not null group by k order by k
select percentile_cont(0.9) within group (order by f), sum(distinct k), avg(distinct n), min(t), max(d), sum(m * 1000000000000) from a
select count(*), count(k), sum(n), avg(m), min(t) from e
select k, t, count(*) from b group by cube (k, t) having count(*) > 1 order by 1, 2, 3
select k % 2 as odd, sum(n) as total from a group by odd having total > -1000 order by total desc, odd
select id, lag(n) over w, lead(n, 2, 0) over w, first_value(t) over w, last_value(t) over w, nth_value(n, 2) over w, ntile(4) over w, row_number() over w from b window w as (partition by b order by id) order by id
select id, dense_rank() over (order by k), percent_rank() over (order by k), cume_dist() over (order by k desc) from b order by id
select k, sum(n), sum(sum(n)) over (order by k) from a group by k order by k
select id from a qualify row_number() over (partition by k order by m desc, id) = 1 order by id
select distinct on (k) k, id from a order by k, n desc, id
select distinct k, b from a order by b desc, k
with s as (select k, sum(n) as n from a group by k), t as (select max(n) as n from s) select s.k from s, t where s.n = t.n
select * from (select id, k from a) x full join (select id + 290 as id, t from b) y using (id) where id > 280 order by id
select count(*) from a natural join (select k, t from b) y
select id, (select y.t from b y where y.id = x.id), (select y.id from b y where y.n > x.n order by y.n, y.id limit 1) from a x order by id
select id from a x where (k, n) in (select k, n from b) or (k, id) < (1, 100) order by id
select k, (select count(*) from b y where y.k = x.k) from a x group by k having count(*) > (select count(*) / 2 from b) order by k
select id from a x where exists (select 1 from b y where y.k = x.k and exists (select 1 from b z where z.n = x.n and z.id > y.id)) order by id
select id, n is distinct from k, b is not true, nullif(k, 1), least(n, k, null), case k when 1 then 'one' when 2 then 'two' end, case when k <> 0 then n / k end from b order by id
select id from a where k <> 0 and n / k > 3 order by id
select * from (values (1, 'a'), (2.5, null)) v (x, y) union all select null, 'b' order by 1
select count(*), sum(g) from generate_series(10, 1, -3) s (g)
select * from generate_series(timestamp '2024-01-01', timestamp '2024-06-01', interval '2 months')
select * exclude (t, d) from b order by all limit 5
