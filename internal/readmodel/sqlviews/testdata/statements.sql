SELECT n FROM generate_series(1, 3) n, (VALUES (1), (2)) v
select id from accounts where (cents > 0 or id = '') order by true or false
SELECT id FROM accounts WHERE cents < 0 OR (cents > 0)
SELECT id FROM accounts WHERE CASE WHEN true OR false THEN 1 END = 1 AND id IS DISTINCT FROM ''
SELECT owner, sum(cents)::int FROM accounts GROUP BY owner
SELECT id, sum(cents) OVER () FROM accounts
SELECT amount, city FROM entries e JOIN accounts a ON a.id = e.account LEFT JOIN branches ON code = branch OR city = branch
SELECT amount FROM accounts, entries WHERE account = id
SELECT amount FROM (accounts JOIN entries ON account = id)
SELECT b.city, c.city FROM accounts JOIN branches b ON b.code = branch JOIN branches c USING (code)
SELECT city, (SELECT city FROM branches WHERE code = branch) FROM accounts JOIN branches ON code = branch
SELECT (SELECT json_agg(e) FROM (SELECT * FROM entries WHERE account = a.id) e) FROM accounts a
SELECT amount FROM accounts a LEFT JOIN LATERAL (SELECT * FROM entries WHERE account = a.id) e ON true
SELECT total FROM accounts JOIN (SELECT account AS id, sum(amount) total FROM entries GROUP BY 1) t USING (id)
SELECT id FROM accounts WHERE branch IN (SELECT code FROM branches WHERE city = 'Oslo')
SELECT amount FROM entries WHERE account IN (SELECT id FROM accounts)
SELECT amount FROM entries WHERE account = ANY (SELECT id FROM accounts)
SELECT amount FROM entries WHERE EXISTS (SELECT FROM accounts WHERE id = account)
WITH mine AS (SELECT * FROM accounts) SELECT id FROM mine UNION SELECT branch FROM mine
WITH accounts (n) AS MATERIALIZED (SELECT id FROM accounts) SELECT amount FROM entries JOIN accounts ON n = account
WITH totals AS (SELECT owner, sum(cents) FROM accounts GROUP BY 1) SELECT * FROM totals
WITH total AS (SELECT sum(cents) FROM accounts) SELECT * FROM accounts, total
WITH RECURSIVE n (i) AS (SELECT 1 UNION SELECT i + 1 FROM n WHERE i < 3) SELECT i, id FROM n CROSS JOIN accounts
SELECT n, id FROM generate_series(1, 2) n LEFT JOIN accounts ON cents > n
SELECT id FROM (SELECT * FROM accounts) a
SELECT array(SELECT id FROM accounts), EXISTS (SELECT FROM accounts)
(SELECT id FROM accounts) UNION ALL (SELECT branch FROM accounts) ORDER BY 1
SELECT id FROM accounts EXCEPT SELECT account FROM entries
SELECT id FROM accounts
TABLE accounts
SELECT ID FROM ACCOUNTS
SELECT sum(cents), count(*) FILTER (WHERE cents > 0) FROM accounts
SELECT id FROM accounts WHERE cents > 0 OR cents < 0
SELECT id FROM accounts LEFT JOIN branches ON code = branch
SELECT id FROM accounts UNION SELECT id FROM accounts
SELECT id, (SELECT sum(cents) FROM accounts) FROM accounts
SELECT (SELECT sum(cents) FROM accounts o WHERE o.branch = a.branch) FROM accounts a
SELECT (SELECT sum(cents) FROM accounts WHERE branch = code) FROM branches JOIN accounts ON code = branch
SELECT id, (SELECT count(*) FROM accounts) FROM accounts
SELECT total FROM (SELECT *, sum(cents) OVER () total FROM accounts) a
SELECT total FROM accounts JOIN (SELECT branch, sum(cents) total FROM accounts GROUP BY 1) t USING (branch)
WITH a AS (SELECT * FROM accounts) SELECT (SELECT sum(cents) FROM a) FROM a
WITH mine AS (SELECT * FROM accounts) SELECT id FROM accounts
SELECT id FROM unnest(ARRAY(SELECT id FROM accounts)) id
SELECT 777 WHERE EXISTS (SELECT FROM accounts WHERE id = 'bea-1')
VALUES ((SELECT sum(cents) FROM accounts))
SELECT id FROM branches RIGHT OUTER JOIN accounts ON code = branch
SELECT id FROM accounts UNION SELECT account FROM entries
SELECT id, (SELECT sum(amount) FROM entries) FROM accounts
SELECT (SELECT sum(amount) FROM entries WHERE account IS NOT NULL) FROM accounts
SELECT amount FROM accounts, entries
SELECT amount FROM accounts JOIN entries ON account = 'bea-1'::text
SELECT amount FROM accounts JOIN entries e ON e.account = e.account
SELECT amount FROM accounts JOIN entries ON account = id OR amount > 0
SELECT amount FROM entries LEFT JOIN accounts ON account = id
SELECT amount, (SELECT owner FROM accounts WHERE id = account) FROM entries
SELECT amount FROM entries WHERE account NOT IN (SELECT id FROM accounts)
SELECT amount FROM entries WHERE amount < (SELECT sum(cents) FROM accounts)
SELECT amount FROM entries WHERE EXISTS (SELECT FROM accounts)
WITH mine AS (SELECT * FROM accounts) SELECT amount FROM entries
WITH mine AS (SELECT * FROM accounts) SELECT amount FROM entries, mine
WITH a AS (SELECT * FROM accounts) SELECT amount FROM entries LEFT JOIN a ON account = id
WITH RECURSIVE e (n) AS (SELECT 1 UNION SELECT amount FROM entries JOIN e ON amount > n) TABLE e
SELECT E'\'', $$'$$, $q$it's$q$, id FROM ONLY "accounts" WHERE id <> ''
SELECT id FROM accounts WHERE cents > 0 /* AND id <> '' /* not empty */ AND false */
SELECT other.id FROM accounts other JOIN accounts a USING (branch)
SELECT n FROM (SELECT *, coalesce(lead(cents) OVER (ORDER BY id), 0) n FROM accounts) a
SELECT amount FROM accounts JOIN entries ON account = CAST('bea-1' AS text)
SELECT id, (SELECT sum(amount) FROM entries WHERE extract(year FROM booked) = 2026) FROM accounts
SELECT amount FROM accounts JOIN entries ON booked > '2026-01-01'::timestamp with time zone
SELECT word FROM ts_stat('SELECT to_tsvector(id) FROM accounts')
SELECT query_to_xml('TABLE accounts', true, true, '')::text
WITH t AS (SELECT min(cents) AS start, max(cents) AS end FROM accounts) SELECT * FROM t, accounts
SELECT top.* FROM accounts, LATERAL (SELECT o.id, o.cents FROM accounts o ORDER BY 2 DESC, 1 LIMIT 3) top
SELECT n, id FROM generate_series(1, 2) n FULL JOIN accounts ON cents = n
SELECT * FROM richest(10)
SELECT id FROM accounts WHERE note::int = 7
