-- Queries of the kinds that ORMs and web applications send, on the tables in web_data.sql.

-- Access paths.

-- name: key_lookup
SELECT * FROM events WHERE id = 500;

-- name: unique_lookup
SELECT * FROM users WHERE email = 'user77@example.org' LIMIT 1;

-- name: key_list
SELECT * FROM users WHERE id IN (3, 14, 15, 92, 65, 35, 89, 79, 323, 84, 62, 64, 338, 327, 95, 288, 41, 97, 169, 399);

-- name: min_max_of_key
SELECT MIN(id), MAX(id) FROM events;

-- name: max_of_key
SELECT MAX(id) FROM events;

-- name: min_max_under_prefix
SELECT MIN(at), MAX(at) FROM events WHERE kind = 'view';

-- name: wide_and_narrow_range
SELECT * FROM events WHERE id > 5 AND at >= '2025-12-31 23:20:00';

-- name: frequent_value_and_narrow_range
SELECT * FROM events WHERE tenant_id = 1 AND at >= '2025-12-31 22:00:00';

-- name: frequent_and_rare_value
SELECT * FROM events WHERE tenant_id = 1 AND kind = 'refund';

-- name: like_on_prefix_index
SELECT id, path FROM events WHERE path LIKE '/abc%';

-- name: equality_on_prefix_index
SELECT id FROM events WHERE path = CONCAT('/', MD5(321), '/index.html');

-- name: or_of_two_indexes
SELECT * FROM events WHERE user_id = 77 OR kind = 'refund';

-- name: or_of_key_and_unique
SELECT * FROM users WHERE id = 12 OR email = 'user99@example.org';

-- name: or_of_ranges
SELECT id, amount FROM events WHERE id BETWEEN 100 AND 120 OR id BETWEEN {1000} AND {1000} + 20 OR id > {2000} - 5;

-- name: row_constructor_list
SELECT * FROM wp_term_relationships WHERE (object_id, term_taxonomy_id) IN ((1, 1), (2, 1), (3, 1), (4, 1), (50, 1));

-- name: not_null_is_rare
SELECT id, email FROM users WHERE deleted_at IS NOT NULL;

-- name: unequal_to_frequent_value
SELECT id, state FROM tasks WHERE state <> 'done';

-- name: skip_scan
SELECT state, priority, run_at FROM tasks WHERE run_at > '2025-12-31 23:30:00';

-- name: impossible_condition
SELECT * FROM events WHERE amount = 5 AND 1 = 0;

-- name: optional_filters
SELECT * FROM events WHERE (NULL IS NULL OR tenant_id = NULL) AND (77 IS NULL OR user_id = 77);

-- Order and LIMIT.

-- name: newest_of_large_tenant
SELECT * FROM events WHERE tenant_id = 1 ORDER BY id DESC LIMIT 20;

-- name: newest_of_large_tenant_by_time
SELECT * FROM events WHERE tenant_id = 1 ORDER BY at DESC LIMIT 20;

-- name: newest_of_small_user_by_time
SELECT * FROM events WHERE user_id = 77 ORDER BY at DESC LIMIT 20;

-- name: newest_of_all
SELECT * FROM events ORDER BY at DESC LIMIT 20;

-- name: page_by_key
SELECT * FROM events WHERE tenant_id = 1 AND id > {1000} ORDER BY id LIMIT 50;

-- name: page_by_time_and_key
SELECT * FROM purchases
WHERE created_at < '2025-12-30 00:00:00' OR (created_at = '2025-12-30 00:00:00' AND id < {500})
ORDER BY created_at DESC, id DESC LIMIT 25;

-- name: page_by_offset
SELECT * FROM events ORDER BY id LIMIT 25 OFFSET {50};

-- name: descending_index
SELECT id, price FROM products WHERE category_id = 1 ORDER BY price DESC, id LIMIT 12;

-- name: top_without_index
SELECT id, amount FROM events ORDER BY amount DESC, id LIMIT 10;

-- name: next_task
SELECT id FROM tasks WHERE state = 'ready' AND run_at <= '2026-01-01' ORDER BY priority, run_at LIMIT 5;

-- name: next_task_locked
SELECT id FROM tasks WHERE state = 'ready' ORDER BY priority, run_at LIMIT 1 FOR UPDATE SKIP LOCKED;

-- Aggregates.

-- name: count_all
-- mysql reads: {2000}
SELECT COUNT(*) FROM events;

-- name: count_of_large_tenant
SELECT COUNT(*) FROM events WHERE tenant_id = 1;

-- name: distinct_prefix
SELECT DISTINCT kind FROM events;

-- name: latest_per_group
SELECT kind, MAX(at) FROM events GROUP BY kind;

-- name: count_distinct_prefix
SELECT COUNT(DISTINCT tenant_id) FROM events;

-- name: totals_per_group
SELECT kind, COUNT(*), SUM(amount), AVG(amount) FROM events GROUP BY kind;

-- name: totals_per_day
SELECT DATE(at) AS day, COUNT(*), SUM(amount) FROM events WHERE at >= '2025-12-25' GROUP BY day ORDER BY day;

-- name: most_active_users
SELECT user_id, COUNT(*) AS n FROM events GROUP BY user_id ORDER BY n DESC, user_id LIMIT 10;

-- name: first_groups
SELECT user_id, COUNT(*) FROM purchases WHERE user_id > 1 GROUP BY user_id ORDER BY user_id LIMIT 10;

-- name: search_in_text
SELECT COUNT(*) FROM events WHERE payload LIKE '%abcd%';

-- name: json_filter
SELECT COUNT(*) FROM products WHERE attributes->>'$.colour' = 'red' AND category_id = 7;

-- Subqueries, views and unions.

-- name: key_and_in_subquery
SELECT * FROM users WHERE id = 500 AND id IN (SELECT user_id FROM events);

-- name: selective_exists
SELECT u.id, u.email FROM users u WHERE EXISTS (SELECT 1 FROM events e WHERE e.user_id = u.id AND e.kind = 'refund');

-- name: selective_in
SELECT * FROM purchases WHERE user_id IN (SELECT id FROM users WHERE country = 'IS');

-- name: nested_in
SELECT id, title FROM products WHERE id IN (
  SELECT product_id FROM purchase_lines WHERE purchase_id IN (SELECT id FROM purchases WHERE user_id = 77));

-- name: not_exists_with_limit
SELECT u.id FROM users u WHERE NOT EXISTS (SELECT 1 FROM purchases p WHERE p.user_id = u.id) ORDER BY u.id LIMIT 20;

-- name: not_in
SELECT id FROM products WHERE id NOT IN (SELECT product_id FROM purchase_lines);

-- name: row_with_group_maximum
SELECT p.id, p.user_id FROM purchases p
WHERE p.user_id BETWEEN 10 AND 40
  AND p.created_at = (SELECT MAX(q.created_at) FROM purchases q WHERE q.user_id = p.user_id);

-- name: key_in_union_view
SELECT * FROM all_events WHERE id = 500;

-- name: user_in_union_view
SELECT * FROM all_events WHERE user_id = 77 ORDER BY at DESC, id LIMIT 10;

-- name: key_in_grouped_view
SELECT * FROM spending WHERE user_id = 77;

-- name: key_in_joined_view
SELECT * FROM active_users WHERE email = 'user77@example.org';

-- name: condition_on_window_partition
SELECT id, place FROM (
  SELECT id, user_id, ROW_NUMBER() OVER (PARTITION BY user_id ORDER BY created_at DESC) AS place FROM purchases) AS ranked
WHERE user_id = 77 AND place <= 3;

-- name: union_of_limits
(SELECT id, at FROM events WHERE kind = 'login' ORDER BY at DESC LIMIT 10)
UNION ALL (SELECT id, at FROM events WHERE kind = 'share' ORDER BY at DESC LIMIT 10) ORDER BY at DESC LIMIT 10;

-- name: recursive_reports
WITH RECURSIVE team AS (
  SELECT id, 0 AS depth FROM users WHERE id = {1} + 20
  UNION ALL SELECT u.id, depth + 1 FROM users u JOIN team ON u.manager_id = team.id)
SELECT depth, COUNT(*) FROM team GROUP BY depth;

-- name: lateral_latest
SELECT u.id, latest.total FROM users u,
  LATERAL (SELECT total FROM purchases p WHERE p.user_id = u.id ORDER BY created_at DESC LIMIT 1) AS latest
WHERE u.country = 'IS';

-- Windows.

-- name: window_to_unbounded_following
SELECT MAX(rest), SUM(rest) FROM (
  SELECT SUM(amount) OVER (ORDER BY id ROWS BETWEEN CURRENT ROW AND UNBOUNDED FOLLOWING) AS rest
  FROM events WHERE id <= {200}) AS sums;

-- name: window_moving_average
SELECT MAX(mean) FROM (
  SELECT AVG(total) OVER (ORDER BY id ROWS BETWEEN 99 PRECEDING AND CURRENT ROW) AS mean FROM purchases) AS means;

-- name: window_best_per_group
SELECT id FROM (
  SELECT id, RANK() OVER (PARTITION BY category_id ORDER BY price DESC) AS place FROM products) AS ranked
WHERE place = 1;

-- Django.

-- name: django_select_related
SELECT `purchases`.`id`, `purchases`.`total`, `users`.`email`, `tenants`.`name` FROM `purchases`
INNER JOIN `users` ON (`purchases`.`user_id` = `users`.`id`) INNER JOIN `tenants` ON (`users`.`tenant_id` = `tenants`.`id`)
ORDER BY `purchases`.`id` DESC LIMIT 100;

-- name: django_filter_across_relations
SELECT DISTINCT `users`.`id`, `users`.`email` FROM `users`
INNER JOIN `purchases` ON (`users`.`id` = `purchases`.`user_id`)
INNER JOIN `purchase_lines` ON (`purchases`.`id` = `purchase_lines`.`purchase_id`)
INNER JOIN `products` ON (`purchase_lines`.`product_id` = `products`.`id`) WHERE `products`.`sku` = 'SKU-0000042';

-- name: django_annotate_count
SELECT `users`.`id`, COUNT(`purchases`.`id`) AS `n` FROM `users`
LEFT OUTER JOIN `purchases` ON (`users`.`id` = `purchases`.`user_id`)
WHERE `users`.`tenant_id` = 17 GROUP BY `users`.`id` ORDER BY `n` DESC, `users`.`id` ASC LIMIT 20;

-- name: django_subquery_annotation
SELECT `users`.`id`, (
  SELECT U0.`total` FROM `purchases` U0 WHERE U0.`user_id` = (`users`.`id`) ORDER BY U0.`created_at` DESC LIMIT 1) AS `last`
FROM `users` ORDER BY `users`.`id` ASC LIMIT 25;

-- name: django_exists
SELECT 1 AS `a` FROM `events` WHERE `events`.`tenant_id` = 1 LIMIT 1;

-- name: django_exclude
SELECT `users`.`id` FROM `users` WHERE (`users`.`country` = 'IS' AND NOT (EXISTS(
  SELECT 1 AS `a` FROM `purchases` U1 WHERE (U1.`state` = 'sent' AND U1.`user_id` = (`users`.`id`)) LIMIT 1)));

-- name: django_count_of_subquery
SELECT COUNT(*) FROM (
  SELECT DISTINCT `users`.`id` AS `col1` FROM `users` INNER JOIN `purchases` ON (`users`.`id` = `purchases`.`user_id`)
  WHERE `purchases`.`state` = 'disputed') subquery;

-- Rails.

-- name: rails_preload
SELECT `purchase_lines`.* FROM `purchase_lines` WHERE `purchase_lines`.`purchase_id` IN (11, 22, 33, 44, 55, 66, 77, 88, 99, 110);

-- name: rails_has_many_through
SELECT `products`.* FROM `products` INNER JOIN `purchase_lines` ON `products`.`id` = `purchase_lines`.`product_id`
INNER JOIN `purchases` ON `purchase_lines`.`purchase_id` = `purchases`.`id` WHERE `purchases`.`user_id` = 77;

-- name: rails_where_missing
SELECT `users`.`id` FROM `users` LEFT OUTER JOIN `purchases` ON `purchases`.`user_id` = `users`.`id`
WHERE `purchases`.`id` IS NULL AND `users`.`tenant_id` = 17;

-- name: rails_eager_load_with_condition
SELECT `users`.`id` AS t0_r0, `users`.`name` AS t0_r1, `purchases`.`id` AS t1_r0 FROM `users`
LEFT OUTER JOIN `purchases` ON `purchases`.`user_id` = `users`.`id` WHERE `purchases`.`coupon` = 'SAVE3';

-- name: rails_soft_delete_batch
SELECT `users`.* FROM `users` WHERE `users`.`deleted_at` IS NULL AND `users`.`id` > {200} ORDER BY `users`.`id` ASC LIMIT 100;

-- Hibernate.

-- name: hibernate_fetch_graph
select p1_0.id, p1_0.total, l1_0.id, l1_0.quantity, p2_0.title, u1_0.email, m1_0.email, t1_0.name from purchases p1_0
left join purchase_lines l1_0 on p1_0.id=l1_0.purchase_id left join products p2_0 on p2_0.id=l1_0.product_id
join users u1_0 on u1_0.id=p1_0.user_id left join users m1_0 on m1_0.id=u1_0.manager_id
left join tenants t1_0 on t1_0.id=u1_0.tenant_id where p1_0.id=321;

-- name: hibernate_implicit_joins
select l1_0.id, l1_0.quantity from purchase_lines l1_0, purchases p1_0, users u1_0
where l1_0.purchase_id=p1_0.id and p1_0.user_id=u1_0.id and u1_0.email='user77@example.org';

-- name: hibernate_collection_size
select u1_0.id from users u1_0
where u1_0.country='IS' and (select count(1) from purchases p1_0 where u1_0.id=p1_0.user_id)>1;

-- name: hibernate_report
select p2_0.category_id, sum(l1_0.quantity*p2_0.price) from purchase_lines l1_0
join products p2_0 on p2_0.id=l1_0.product_id join purchases p1_0 on p1_0.id=l1_0.purchase_id
where p1_0.state='sent' group by p2_0.category_id order by 1;

-- Prisma.

-- name: prisma_relation_count
SELECT `users`.`id`, COALESCE(`aggr`.`_aggr_count`, 0) FROM `users`
LEFT JOIN (SELECT `purchases`.`user_id`, COUNT(*) AS `_aggr_count` FROM `purchases` WHERE 1=1 GROUP BY `purchases`.`user_id`) AS `aggr`
  ON (`users`.`id` = `aggr`.`user_id`)
WHERE `users`.`tenant_id` = 17 ORDER BY `users`.`id` ASC LIMIT 20 OFFSET 0;

-- name: prisma_some
SELECT `users`.`id` FROM `users` WHERE (`users`.`id`) IN (
  SELECT `t1`.`user_id` FROM `purchases` AS `t1` WHERE (`t1`.`state` = 'disputed' AND `t1`.`user_id` IS NOT NULL));

-- name: prisma_cursor
SELECT `events`.`id`, `events`.`kind` FROM `events`
WHERE `events`.`at` <= (SELECT `events`.`at` FROM `events` WHERE (`events`.`id`) = ({1000}))
ORDER BY `events`.`at` DESC LIMIT 20 OFFSET 1;

-- name: prisma_count
SELECT COUNT(*) FROM (SELECT `events`.`id` FROM `events` WHERE `events`.`user_id` = 77 LIMIT 18446744073709551615 OFFSET 0) AS `sub`;

-- WordPress.

-- name: wordpress_front_page
SELECT wp_posts.ID FROM wp_posts WHERE 1=1 AND ((wp_posts.post_type = 'post' AND (wp_posts.post_status = 'publish')))
ORDER BY wp_posts.post_date DESC LIMIT 0, 10;

-- name: wordpress_front_page_counted
SELECT SQL_CALC_FOUND_ROWS wp_posts.ID FROM wp_posts
WHERE 1=1 AND wp_posts.post_type = 'post' AND (wp_posts.post_status = 'publish' OR wp_posts.post_status = 'private')
ORDER BY wp_posts.post_date DESC LIMIT 0, 10;

-- name: wordpress_post_by_name
SELECT wp_posts.* FROM wp_posts WHERE 1=1 AND wp_posts.post_name = 'post-105' AND wp_posts.post_type = 'post'
ORDER BY wp_posts.post_date DESC;

-- name: wordpress_tag_page
SELECT wp_posts.ID FROM wp_posts LEFT JOIN wp_term_relationships ON (wp_posts.ID = wp_term_relationships.object_id)
WHERE 1=1 AND (wp_term_relationships.term_taxonomy_id IN (42)) AND wp_posts.post_type = 'post' AND wp_posts.post_status = 'publish'
GROUP BY wp_posts.ID ORDER BY wp_posts.post_date DESC LIMIT 0, 10;

-- name: wordpress_meta_query
SELECT wp_posts.ID FROM wp_posts INNER JOIN wp_postmeta ON (wp_posts.ID = wp_postmeta.post_id)
INNER JOIN wp_postmeta AS mt1 ON (wp_posts.ID = mt1.post_id)
WHERE 1=1 AND (wp_postmeta.meta_key = '_price' AND CAST(wp_postmeta.meta_value AS SIGNED) > 100) AND mt1.meta_key = '_featured'
  AND wp_posts.post_type = 'post' AND wp_posts.post_status = 'publish'
GROUP BY wp_posts.ID ORDER BY wp_posts.post_date DESC LIMIT 0, 10;

-- name: wordpress_meta_of_posts
SELECT post_id, meta_key, meta_value FROM wp_postmeta WHERE post_id IN (5, 10, 15, 20, 25, 30, 35, 40, 45, 50) ORDER BY meta_id ASC;

-- name: wordpress_terms_of_posts
SELECT DISTINCT t.term_id, tr.object_id, t.name FROM wp_terms AS t INNER JOIN wp_term_taxonomy AS tt ON t.term_id = tt.term_id
INNER JOIN wp_term_relationships AS tr ON tr.term_taxonomy_id = tt.term_taxonomy_id
WHERE tt.taxonomy IN ('category', 'post_tag') AND tr.object_id IN (5, 10, 15, 20, 25) ORDER BY t.name ASC, tr.object_id;

-- name: wordpress_previous_post
SELECT p.ID FROM wp_posts AS p WHERE p.post_date < '2025-12-20 00:00:00' AND p.post_type = 'post' AND p.post_status = 'publish'
ORDER BY p.post_date DESC LIMIT 1;

-- name: wordpress_archives
SELECT YEAR(post_date) AS `year`, MONTH(post_date) AS `month`, COUNT(ID) AS posts FROM wp_posts
WHERE post_type = 'post' AND post_status = 'publish' GROUP BY YEAR(post_date), MONTH(post_date) ORDER BY `year` DESC, `month` DESC;

-- name: wordpress_search
SELECT wp_posts.ID FROM wp_posts
WHERE 1=1 AND ((wp_posts.post_title LIKE '%abc%') OR (wp_posts.post_content LIKE '%abc%'))
  AND wp_posts.post_type IN ('post', 'page') AND wp_posts.post_status = 'publish'
ORDER BY wp_posts.post_title LIKE '%abc%' DESC, wp_posts.post_date DESC LIMIT 0, 10;

-- Prepared statements whose first parameters suggest a plan that is bad for the measured ones. The
-- two of a pair differ in an alias, so that they share no cached plan.

-- name: prepared_lookup
-- parameters: 500
SELECT * FROM events WHERE id = ?;

-- name: prepared_page_rare_then_frequent
-- first parameters: 77
-- parameters: 1
SELECT * FROM events a WHERE user_id = ? ORDER BY at DESC LIMIT 20;

-- name: prepared_page_frequent_then_rare
-- first parameters: 1
-- parameters: 77
SELECT * FROM events b WHERE user_id = ? ORDER BY at DESC LIMIT 20;

-- name: prepared_filter_rare_then_frequent
-- first parameters: 1, 'refund'
-- parameters: 77, 'view'
SELECT COUNT(*), SUM(amount) FROM events a WHERE user_id = ? AND kind = ?;

-- name: prepared_filter_frequent_then_rare
-- first parameters: 77, 'view'
-- parameters: 1, 'refund'
SELECT COUNT(*), SUM(amount) FROM events b WHERE user_id = ? AND kind = ?;

-- name: prepared_range_narrow_then_wide
-- first parameters: 5, '2025-12-31 23:20:00'
-- parameters: {1999}, '2000-01-01 00:00:00'
SELECT SUM(amount) FROM events a WHERE id > ? AND at >= ?;

-- name: prepared_range_wide_then_narrow
-- first parameters: {1999}, '2000-01-01 00:00:00'
-- parameters: 5, '2025-12-31 23:20:00'
SELECT SUM(amount) FROM events b WHERE id > ? AND at >= ?;

-- name: prepared_join_rare_then_frequent
-- first parameters: 'disputed', 1
-- parameters: 'sent', 42
SELECT COUNT(*), SUM(a.total) FROM purchases a JOIN purchase_lines l ON l.purchase_id = a.id WHERE a.state = ? AND l.product_id = ?;

-- name: prepared_join_frequent_then_rare
-- first parameters: 'sent', 42
-- parameters: 'disputed', 1
SELECT COUNT(*), SUM(b.total) FROM purchases b JOIN purchase_lines l ON l.purchase_id = b.id WHERE b.state = ? AND l.product_id = ?;
