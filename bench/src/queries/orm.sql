-- Pages, counts, cursors, eager loading and JSON filters on the tables in web_data.sql. Django,
-- SQLAlchemy, Sequelize and Active Record have generated their queries for models of some of the
-- columns. Those of Prisma are written in its style.

-- name: django_page
SELECT `purchases`.`id`, `purchases`.`user_id`, `purchases`.`state`, `purchases`.`total`, `purchases`.`created_at` FROM `purchases` ORDER BY
`purchases`.`id` DESC LIMIT 20 OFFSET 40;

-- name: django_page_of_user
SELECT `purchases`.`id`, `purchases`.`user_id`, `purchases`.`state`, `purchases`.`total`, `purchases`.`created_at` FROM `purchases` WHERE
`purchases`.`user_id` = 1 ORDER BY `purchases`.`created_at` DESC, `purchases`.`id` DESC LIMIT 20;

-- name: django_page_with_related
SELECT `purchases`.`id`, `purchases`.`user_id`, `purchases`.`state`, `purchases`.`total`, `purchases`.`created_at`, `users`.`id`,
`users`.`email`, `users`.`country` FROM `purchases` INNER JOIN `users` ON (`purchases`.`user_id` = `users`.`id`) ORDER BY
`purchases`.`created_at` DESC LIMIT 20;

-- name: django_page_with_count
SELECT `purchases`.`id`, `purchases`.`user_id`, `purchases`.`state`, `purchases`.`total`, `purchases`.`created_at`,
COUNT(`purchase_lines`.`id`) AS `n` FROM `purchases` LEFT OUTER JOIN `purchase_lines` ON (`purchases`.`id` = `purchase_lines`.`purchase_id`)
GROUP BY `purchases`.`id` ORDER BY `purchases`.`id` DESC LIMIT 20;

-- name: django_page_with_two_counts
SELECT `users`.`id`, `users`.`email`, `users`.`country`, COUNT(DISTINCT `purchases`.`id`) AS `p`, COUNT(DISTINCT `documents`.`id`) AS `d`
FROM `users` LEFT OUTER JOIN `purchases` ON (`users`.`id` = `purchases`.`user_id`) LEFT OUTER JOIN `documents` ON (`users`.`id` =
`documents`.`user_id`) GROUP BY `users`.`id` ORDER BY `users`.`id` DESC LIMIT 20;

-- name: django_page_with_having
SELECT `users`.`id`, `users`.`email`, `users`.`country`, COUNT(`purchases`.`id`) AS `n` FROM `users` LEFT OUTER JOIN `purchases` ON
(`users`.`id` = `purchases`.`user_id`) GROUP BY `users`.`id` HAVING COUNT(`purchases`.`id`) > 1 ORDER BY `users`.`id` DESC LIMIT 20;

-- name: django_page_with_sum_by_time
SELECT `purchases`.`id`, `purchases`.`user_id`, `purchases`.`state`, `purchases`.`total`, `purchases`.`created_at`,
SUM(`purchase_lines`.`quantity`) AS `n` FROM `purchases` LEFT OUTER JOIN `purchase_lines` ON (`purchases`.`id` =
`purchase_lines`.`purchase_id`) GROUP BY `purchases`.`id` ORDER BY `purchases`.`created_at` DESC LIMIT 20;

-- name: django_distinct_page
SELECT DISTINCT `purchases`.`id`, `purchases`.`user_id`, `purchases`.`state`, `purchases`.`total`, `purchases`.`created_at` FROM `purchases`
INNER JOIN `purchase_lines` ON (`purchases`.`id` = `purchase_lines`.`purchase_id`) WHERE `purchase_lines`.`quantity` > 1 ORDER BY
`purchases`.`id` DESC LIMIT 20;

-- name: django_distinct_page_by_time
SELECT DISTINCT `purchases`.`id`, `purchases`.`user_id`, `purchases`.`state`, `purchases`.`total`, `purchases`.`created_at` FROM `purchases`
INNER JOIN `purchase_lines` ON (`purchases`.`id` = `purchase_lines`.`purchase_id`) WHERE `purchase_lines`.`product_id` = 1 ORDER BY
`purchases`.`created_at` DESC LIMIT 20;

-- name: django_distinct_count
SELECT COUNT(*) FROM (SELECT DISTINCT `purchases`.`id` AS `col1`, `purchases`.`user_id` AS `col2`, `purchases`.`state` AS `col3`,
`purchases`.`total` AS `col4`, `purchases`.`created_at` AS `col5` FROM `purchases` INNER JOIN `purchase_lines` ON (`purchases`.`id` =
`purchase_lines`.`purchase_id`) WHERE `purchase_lines`.`product_id` = 7) subquery;

-- name: django_count_of_user
SELECT COUNT(*) AS `__count` FROM `purchases` WHERE `purchases`.`user_id` = 77;

-- name: django_count_of_slice
SELECT COUNT(*) FROM (SELECT `events`.`id` AS `col1` FROM `events` ORDER BY `events`.`id` ASC LIMIT 100) subquery;

-- name: django_any_across
SELECT 1 AS `a` FROM `users` INNER JOIN `purchases` ON (`users`.`id` = `purchases`.`user_id`) WHERE `purchases`.`state` = 'disputed' LIMIT 1;

-- name: django_cursor
SELECT `purchases`.`id`, `purchases`.`user_id`, `purchases`.`state`, `purchases`.`total`, `purchases`.`created_at` FROM `purchases` WHERE
`purchases`.`created_at` < '2025-12-28 00:00:00' ORDER BY `purchases`.`created_at` DESC LIMIT 21;

-- name: django_cursor_with_tie
SELECT `purchases`.`id`, `purchases`.`user_id`, `purchases`.`state`, `purchases`.`total`, `purchases`.`created_at` FROM `purchases` WHERE
(`purchases`.`created_at` < '2025-12-28 00:00:00' OR (`purchases`.`created_at` = '2025-12-28 00:00:00' AND `purchases`.`id` < 4000)) ORDER
BY `purchases`.`created_at` DESC, `purchases`.`id` DESC LIMIT 20;

-- name: django_prefetch
SELECT `purchase_lines`.`id`, `purchase_lines`.`purchase_id`, `purchase_lines`.`product_id`, `purchase_lines`.`quantity` FROM
`purchase_lines` WHERE `purchase_lines`.`purchase_id` IN (5000, 4999, 4998, 4997, 4996, 4995, 4994, 4993, 4992, 4991);

-- name: django_prefetch_of_slice
SELECT `col1`, `col2`, `col3`, `col4`, `col5` FROM ( SELECT * FROM ( SELECT `purchases`.`id` AS `col1`, `purchases`.`user_id` AS `col2`,
`purchases`.`state` AS `col3`, `purchases`.`total` AS `col4`, `purchases`.`created_at` AS `col5`, ROW_NUMBER() OVER (PARTITION BY
`purchases`.`user_id` ORDER BY `purchases`.`created_at` DESC) AS `qual0` FROM `purchases` WHERE `purchases`.`user_id` IN (5, 6, 7) ORDER BY
`purchases`.`created_at` DESC ) `qualify` WHERE (`qual0` > 0 AND `qual0` <= 2) ) `qualify_mask` ORDER BY `col5` DESC;

-- name: django_page_with_latest
SELECT `users`.`id`, `users`.`email`, `users`.`country`, (SELECT U0.`total` AS `total` FROM `purchases` U0 WHERE U0.`user_id` =
(`users`.`id`) ORDER BY U0.`created_at` DESC LIMIT 1) AS `last` FROM `users` ORDER BY `users`.`id` ASC LIMIT 20;

-- name: django_json_key
SELECT `documents`.`id`, `documents`.`user_id`, `documents`.`meta` FROM `documents` WHERE JSON_EXTRACT(`documents`.`meta`, '$.\"ref\"') =
JSON_EXTRACT('\"r77\"', '$');

-- name: django_json_contains_page
SELECT `documents`.`id`, `documents`.`user_id`, `documents`.`meta` FROM `documents` WHERE JSON_CONTAINS(JSON_EXTRACT(`documents`.`meta`,
'$.\"tags\"'), '3') ORDER BY `documents`.`id` DESC LIMIT 20;

-- name: sqlalchemy_page
SELECT purchases.id AS purchases_id, purchases.user_id AS purchases_user_id, purchases.state AS purchases_state, purchases.created_at AS
purchases_created_at FROM purchases ORDER BY purchases.created_at DESC LIMIT 40, 20;

-- name: sqlalchemy_joined_collection
SELECT anon_1.purchases_id AS anon_1_purchases_id, anon_1.purchases_user_id AS anon_1_purchases_user_id, anon_1.purchases_state AS
anon_1_purchases_state, anon_1.purchases_created_at AS anon_1_purchases_created_at, purchase_lines_1.id AS purchase_lines_1_id,
purchase_lines_1.purchase_id AS purchase_lines_1_purchase_id, purchase_lines_1.product_id AS purchase_lines_1_product_id,
purchase_lines_1.quantity AS purchase_lines_1_quantity FROM (SELECT purchases.id AS purchases_id, purchases.user_id AS purchases_user_id,
purchases.state AS purchases_state, purchases.created_at AS purchases_created_at FROM purchases ORDER BY purchases.id DESC LIMIT 20) AS
anon_1 LEFT OUTER JOIN purchase_lines AS purchase_lines_1 ON anon_1.purchases_id = purchase_lines_1.purchase_id ORDER BY anon_1.purchases_id
DESC;

-- name: sqlalchemy_joined_parent
SELECT purchases.id AS purchases_id, purchases.user_id AS purchases_user_id, purchases.state AS purchases_state, purchases.created_at AS
purchases_created_at, users_1.id AS users_1_id, users_1.email AS users_1_email FROM purchases LEFT OUTER JOIN users AS users_1 ON users_1.id
= purchases.user_id ORDER BY purchases.id DESC LIMIT 20;

-- name: sqlalchemy_subquery_load
SELECT purchase_lines.id AS purchase_lines_id, purchase_lines.purchase_id AS purchase_lines_purchase_id, purchase_lines.product_id AS
purchase_lines_product_id, purchase_lines.quantity AS purchase_lines_quantity, anon_1.purchases_id AS anon_1_purchases_id FROM (SELECT
purchases.id AS purchases_id FROM purchases ORDER BY purchases.id DESC LIMIT 20) AS anon_1 INNER JOIN purchase_lines ON anon_1.purchases_id
= purchase_lines.purchase_id;

-- name: sqlalchemy_select_in_load
SELECT purchase_lines.purchase_id, purchase_lines.id, purchase_lines.product_id, purchase_lines.quantity FROM purchase_lines WHERE
purchase_lines.purchase_id IN (5000, 4999, 4998, 4997, 4996, 4995, 4994, 4993, 4992, 4991);

-- name: sqlalchemy_page_with_count
SELECT purchases.id AS purchases_id, purchases.user_id AS purchases_user_id, purchases.state AS purchases_state, purchases.created_at AS
purchases_created_at, count(purchase_lines.id) AS count_1 FROM purchases LEFT OUTER JOIN purchase_lines ON purchases.id =
purchase_lines.purchase_id GROUP BY purchases.id ORDER BY purchases.id DESC LIMIT 20;

-- name: sqlalchemy_page_with_inner_count
SELECT users.id AS users_id, users.email AS users_email, count(purchases.id) AS count_1 FROM users INNER JOIN purchases ON users.id =
purchases.user_id GROUP BY users.id, users.email ORDER BY users.id DESC LIMIT 20;

-- name: sqlalchemy_page_with_grouped_subquery
SELECT purchases.id AS purchases_id, purchases.user_id AS purchases_user_id, purchases.state AS purchases_state, purchases.created_at AS
purchases_created_at, anon_1.n AS anon_1_n FROM purchases LEFT OUTER JOIN (SELECT purchase_lines.purchase_id AS purchase_id, count(*) AS n
FROM purchase_lines GROUP BY purchase_lines.purchase_id) AS anon_1 ON anon_1.purchase_id = purchases.id ORDER BY purchases.id DESC LIMIT 20;

-- name: sqlalchemy_page_of_groups
SELECT purchase_lines.purchase_id AS purchase_lines_purchase_id, count(*) AS count_1 FROM purchase_lines GROUP BY purchase_lines.purchase_id
ORDER BY purchase_lines.purchase_id DESC LIMIT 20;

-- name: sqlalchemy_distinct_page
SELECT DISTINCT users.id AS users_id, users.email AS users_email FROM users INNER JOIN purchases ON users.id = purchases.user_id WHERE
purchases.state = 'sent' ORDER BY users.id DESC LIMIT 20;

-- name: sqlalchemy_distinct_values
SELECT DISTINCT purchases.user_id AS purchases_user_id FROM purchases ORDER BY purchases.user_id DESC LIMIT 20;

-- name: sqlalchemy_page_with_any
SELECT users.id AS users_id, users.email AS users_email FROM users WHERE EXISTS (SELECT 1 FROM purchases WHERE users.id = purchases.user_id
AND purchases.state = 'sent') ORDER BY users.id DESC LIMIT 20;

-- name: sqlalchemy_page_with_has
SELECT purchases.id AS purchases_id, purchases.user_id AS purchases_user_id, purchases.state AS purchases_state, purchases.created_at AS
purchases_created_at FROM purchases WHERE EXISTS (SELECT 1 FROM users WHERE users.id = purchases.user_id AND users.email =
'user77@example.org') ORDER BY purchases.id LIMIT 20;

-- name: sqlalchemy_count
SELECT count(*) AS count_1 FROM (SELECT purchases.id AS purchases_id, purchases.user_id AS purchases_user_id, purchases.state AS
purchases_state, purchases.created_at AS purchases_created_at FROM purchases WHERE purchases.user_id = 77) AS anon_1;

-- name: sqlalchemy_count_of_page
SELECT count(*) AS count_1 FROM (SELECT purchases.id AS purchases_id, purchases.user_id AS purchases_user_id, purchases.state AS
purchases_state, purchases.created_at AS purchases_created_at FROM purchases ORDER BY purchases.id LIMIT 100) AS anon_1;

-- name: sqlalchemy_cursor
SELECT purchases.id AS purchases_id, purchases.user_id AS purchases_user_id, purchases.state AS purchases_state, purchases.created_at AS
purchases_created_at FROM purchases WHERE (purchases.created_at, purchases.id) < ('2025-12-28 00:00:00', 4000) ORDER BY purchases.created_at
DESC, purchases.id DESC LIMIT 20;

-- name: sqlalchemy_lateral_page
SELECT users.id AS users_id, anon_1.id AS anon_1_id FROM users LEFT OUTER JOIN LATERAL (SELECT purchases.id AS id FROM purchases WHERE
purchases.user_id = users.id ORDER BY purchases.created_at DESC LIMIT 1) AS anon_1 ON true = 1 ORDER BY users.id LIMIT 20;

-- name: sqlalchemy_latest_of_each
SELECT anon_1.id AS anon_1_id, anon_1.user_id AS anon_1_user_id, anon_1.r AS anon_1_r FROM (SELECT purchases.id AS id, purchases.user_id AS
user_id, row_number() OVER (PARTITION BY purchases.user_id ORDER BY purchases.created_at DESC) AS r FROM purchases WHERE purchases.user_id
IN (5, 6, 7)) AS anon_1 WHERE anon_1.r = 1;

-- name: sqlalchemy_json_text
SELECT documents.id AS documents_id, documents.user_id AS documents_user_id, documents.meta AS documents_meta FROM documents WHERE CASE
JSON_EXTRACT(documents.meta, '$.\"ref\"') WHEN 'null' THEN NULL ELSE JSON_UNQUOTE(JSON_EXTRACT(documents.meta, '$.\"ref\"')) END = 'r77';

-- name: sqlalchemy_json_arrow
SELECT documents.id AS documents_id, documents.user_id AS documents_user_id, documents.meta AS documents_meta FROM documents WHERE
(documents.meta ->> '$.code') IN ('c77', 'c78');

-- name: sequelize_page
SELECT `id`, `state`, `created_at`, `user_id` AS `userId` FROM `purchases` AS `purchase` ORDER BY `purchase`.`id` DESC LIMIT 40, 20;

-- name: sequelize_page_by_state
SELECT `id`, `state`, `created_at`, `user_id` AS `userId` FROM `purchases` AS `purchase` WHERE `purchase`.`state` = 'sent' ORDER BY
`purchase`.`created_at` DESC LIMIT 20;

-- name: sequelize_include_parent
SELECT `purchase`.`id`, `purchase`.`state`, `purchase`.`created_at`, `purchase`.`user_id` AS `userId`, `user`.`id` AS `user.id`,
`user`.`email` AS `user.email` FROM `purchases` AS `purchase` LEFT OUTER JOIN `users` AS `user` ON `purchase`.`user_id` = `user`.`id` ORDER
BY `purchase`.`id` DESC LIMIT 20;

-- name: sequelize_include_children
SELECT `purchase`.*, `lines`.`quantity` AS `lines.quantity`, `lines`.`purchase_id` AS `lines.purchaseId`, `lines`.`product_id` AS
`lines.productId` FROM (SELECT `purchase`.`id`, `purchase`.`state`, `purchase`.`created_at`, `purchase`.`user_id` AS `userId` FROM
`purchases` AS `purchase` ORDER BY `purchase`.`id` DESC LIMIT 20) AS `purchase` LEFT OUTER JOIN `purchase_lines` AS `lines` ON
`purchase`.`id` = `lines`.`purchase_id` ORDER BY `purchase`.`id` DESC;

-- name: sequelize_include_required
SELECT `purchase`.*, `lines`.`quantity` AS `lines.quantity`, `lines`.`purchase_id` AS `lines.purchaseId`, `lines`.`product_id` AS
`lines.productId` FROM (SELECT `purchase`.`id`, `purchase`.`state`, `purchase`.`created_at`, `purchase`.`user_id` AS `userId` FROM
`purchases` AS `purchase` WHERE ( SELECT `purchase_id` FROM `purchase_lines` AS `lines` WHERE (`lines`.`quantity` > 1 AND
`lines`.`purchase_id` = `purchase`.`id`) LIMIT 1 ) IS NOT NULL ORDER BY `purchase`.`id` DESC LIMIT 20) AS `purchase` INNER JOIN
`purchase_lines` AS `lines` ON `purchase`.`id` = `lines`.`purchase_id` AND `lines`.`quantity` > 1 ORDER BY `purchase`.`id` DESC;

-- name: sequelize_include_nested
SELECT `user`.*, `purchases`.`id` AS `purchases.id`, `purchases`.`state` AS `purchases.state`, `purchases`.`created_at` AS
`purchases.created_at`, `purchases`.`user_id` AS `purchases.userId`, `purchases->lines`.`quantity` AS `purchases.lines.quantity`,
`purchases->lines`.`purchase_id` AS `purchases.lines.purchaseId`, `purchases->lines`.`product_id` AS `purchases.lines.productId` FROM
(SELECT `user`.`id`, `user`.`email` FROM `users` AS `user` ORDER BY `user`.`id` DESC LIMIT 20) AS `user` LEFT OUTER JOIN `purchases` AS
`purchases` ON `user`.`id` = `purchases`.`user_id` LEFT OUTER JOIN `purchase_lines` AS `purchases->lines` ON `purchases`.`id` =
`purchases->lines`.`purchase_id` ORDER BY `user`.`id` DESC;

-- name: sequelize_include_through
SELECT `purchase`.*, `products`.`id` AS `products.id`, `products`.`sku` AS `products.sku`, `products->line`.`quantity` AS
`products.line.quantity`, `products->line`.`purchase_id` AS `products.line.purchaseId`, `products->line`.`product_id` AS
`products.line.productId` FROM (SELECT `purchase`.`id`, `purchase`.`state`, `purchase`.`created_at`, `purchase`.`user_id` AS `userId` FROM
`purchases` AS `purchase` ORDER BY `purchase`.`id` DESC LIMIT 20) AS `purchase` LEFT OUTER JOIN ( `purchase_lines` AS `products->line` INNER
JOIN `products` AS `products` ON `products`.`id` = `products->line`.`product_id`) ON `purchase`.`id` = `products->line`.`purchase_id` ORDER
BY `purchase`.`id` DESC;

-- name: sequelize_include_through_required
SELECT `purchase`.*, `products`.`id` AS `products.id`, `products`.`sku` AS `products.sku`, `products->line`.`quantity` AS
`products.line.quantity`, `products->line`.`purchase_id` AS `products.line.purchaseId`, `products->line`.`product_id` AS
`products.line.productId` FROM (SELECT `purchase`.`id`, `purchase`.`state`, `purchase`.`created_at`, `purchase`.`user_id` AS `userId` FROM
`purchases` AS `purchase` WHERE ( SELECT `line`.`purchase_id` FROM `purchase_lines` AS `line` INNER JOIN `products` AS `product` ON
`line`.`product_id` = `product`.`id` AND `product`.`id` = 1 WHERE (`purchase`.`id` = `line`.`purchase_id`) LIMIT 1 ) IS NOT NULL ORDER BY
`purchase`.`id` DESC LIMIT 20) AS `purchase` INNER JOIN ( `purchase_lines` AS `products->line` INNER JOIN `products` AS `products` ON
`products`.`id` = `products->line`.`product_id`) ON `purchase`.`id` = `products->line`.`purchase_id` AND `products`.`id` = 1 ORDER BY
`purchase`.`id` DESC;

-- name: sequelize_include_separate
SELECT `purchase`.* FROM (SELECT * FROM (SELECT `id`, `state`, `created_at`, `user_id` AS `userId` FROM `purchases` AS `purchase` WHERE
`purchase`.`user_id` = 5 ORDER BY `purchase`.`created_at` DESC LIMIT 2) AS sub UNION ALL SELECT * FROM (SELECT `id`, `state`, `created_at`,
`user_id` AS `userId` FROM `purchases` AS `purchase` WHERE `purchase`.`user_id` = 6 ORDER BY `purchase`.`created_at` DESC LIMIT 2) AS sub
UNION ALL SELECT * FROM (SELECT `id`, `state`, `created_at`, `user_id` AS `userId` FROM `purchases` AS `purchase` WHERE `purchase`.`user_id`
= 7 ORDER BY `purchase`.`created_at` DESC LIMIT 2) AS sub) AS `purchase`;

-- name: sequelize_one_with_children
SELECT `user`.*, `purchases`.`id` AS `purchases.id`, `purchases`.`state` AS `purchases.state`, `purchases`.`created_at` AS
`purchases.created_at`, `purchases`.`user_id` AS `purchases.userId`, `documents`.`id` AS `documents.id`, `documents`.`meta` AS
`documents.meta`, `documents`.`user_id` AS `documents.userId` FROM (SELECT `user`.`id`, `user`.`email` FROM `users` AS `user` WHERE
`user`.`email` = 'user77@example.org' LIMIT 1) AS `user` LEFT OUTER JOIN `purchases` AS `purchases` ON `user`.`id` = `purchases`.`user_id`
LEFT OUTER JOIN `documents` AS `documents` ON `user`.`id` = `documents`.`user_id`;

-- name: sequelize_page_with_count
SELECT `purchase`.`id`, `purchase`.`state`, `purchase`.`created_at`, `purchase`.`user_id` AS `userId`, COUNT(`lines`.`id`) AS `n` FROM
`purchases` AS `purchase` LEFT OUTER JOIN `purchase_lines` AS `lines` ON `purchase`.`id` = `lines`.`purchase_id` GROUP BY `purchase`.`id`
ORDER BY `purchase`.`id` DESC LIMIT 20;

-- name: sequelize_count_with_include
SELECT count(DISTINCT(`purchase`.`id`)) AS `count` FROM `purchases` AS `purchase` LEFT OUTER JOIN `purchase_lines` AS `lines` ON
`purchase`.`id` = `lines`.`purchase_id` WHERE `purchase`.`user_id` = 77;

-- name: sequelize_count_with_required
SELECT count(DISTINCT(`purchase`.`id`)) AS `count` FROM `purchases` AS `purchase` INNER JOIN `purchase_lines` AS `lines` ON `purchase`.`id`
= `lines`.`purchase_id` AND `lines`.`product_id` = 7;

-- name: sequelize_maximum
SELECT max(`created_at`) AS `max` FROM `purchases` AS `purchase` WHERE `purchase`.`user_id` = 1;

-- name: sequelize_cursor
SELECT `purchase`.*, `lines`.`quantity` AS `lines.quantity`, `lines`.`purchase_id` AS `lines.purchaseId`, `lines`.`product_id` AS
`lines.productId` FROM (SELECT `purchase`.`id`, `purchase`.`state`, `purchase`.`created_at`, `purchase`.`user_id` AS `userId` FROM
`purchases` AS `purchase` WHERE `purchase`.`id` < 3000 ORDER BY `purchase`.`id` DESC LIMIT 20) AS `purchase` LEFT OUTER JOIN
`purchase_lines` AS `lines` ON `purchase`.`id` = `lines`.`purchase_id` ORDER BY `purchase`.`id` DESC;

-- name: sequelize_cursor_with_tie
SELECT `id`, `state`, `created_at`, `user_id` AS `userId` FROM `purchases` AS `purchase` WHERE (`purchase`.`created_at` >
'2025-12-28 00:00:00' OR (`purchase`.`created_at` = '2025-12-28 00:00:00' AND `purchase`.`id` > 4000)) ORDER BY `purchase`.`created_at`,
`purchase`.`id` LIMIT 20;

-- name: sequelize_json_path
SELECT `id`, `meta`, `user_id` AS `userId` FROM `documents` AS `document` WHERE json_unquote(json_extract(`document`.`meta`,'$.\"ref\"')) =
'r77';

-- name: sequelize_json_literal
SELECT `id`, `meta`, `user_id` AS `userId` FROM `documents` AS `document` WHERE meta->>'$.ref' = 'r77';

-- name: sequelize_json_cast
SELECT `purchases`.* FROM `purchases` ORDER BY `purchases`.`created_at` DESC LIMIT 20 OFFSET 40;

-- name: rails_page
SELECT `purchases`.* FROM `purchases` ORDER BY `purchases`.`created_at` DESC LIMIT 20 OFFSET 40;

-- name: rails_last_of_user
SELECT `purchases`.* FROM `purchases` WHERE `purchases`.`user_id` = 1 ORDER BY `purchases`.`id` DESC LIMIT 1;

-- name: rails_batch
SELECT `purchases`.* FROM `purchases` WHERE `purchases`.`state` = 'sent' AND (id > 2000) ORDER BY `purchases`.`id` ASC LIMIT 100;

-- name: rails_includes
SELECT `purchase_lines`.* FROM `purchase_lines` WHERE `purchase_lines`.`purchase_id` IN (5000, 4999, 4998, 4997, 4996, 4995, 4994, 4993,
4992, 4991);

-- name: rails_eager_load_ids
SELECT DISTINCT `purchases`.`id` AS alias_0, `purchases`.`id` FROM `purchases` LEFT OUTER JOIN `purchase_lines` ON
`purchase_lines`.`purchase_id` = `purchases`.`id` WHERE `purchase_lines`.`quantity` >= 2 ORDER BY `purchases`.`id` DESC LIMIT 10;

-- name: rails_eager_load_ids_by_time
SELECT DISTINCT `purchases`.`created_at` AS alias_0, `purchases`.`id` FROM `purchases` LEFT OUTER JOIN `purchase_lines` ON
`purchase_lines`.`purchase_id` = `purchases`.`id` ORDER BY `purchases`.`created_at` DESC LIMIT 10;

-- name: rails_eager_load_parent
SELECT `purchases`.`id` AS t0_r0, `purchases`.`user_id` AS t0_r1, `purchases`.`state` AS t0_r2, `purchases`.`total` AS t0_r3,
`purchases`.`coupon` AS t0_r4, `purchases`.`created_at` AS t0_r5, `users`.`id` AS t1_r0, `users`.`tenant_id` AS t1_r1, `users`.`email` AS
t1_r2, `users`.`name` AS t1_r3, `users`.`country` AS t1_r4, `users`.`is_staff` AS t1_r5, `users`.`manager_id` AS t1_r6, `users`.`created_at`
AS t1_r7, `users`.`deleted_at` AS t1_r8 FROM `purchases` LEFT OUTER JOIN `users` ON `users`.`id` = `purchases`.`user_id` ORDER BY
`purchases`.`id` DESC LIMIT 20;

-- name: rails_distinct_page
SELECT DISTINCT `purchases`.* FROM `purchases` INNER JOIN `purchase_lines` ON `purchase_lines`.`purchase_id` = `purchases`.`id` INNER JOIN
`products` ON `products`.`id` = `purchase_lines`.`product_id` WHERE `products`.`category_id` = 1 ORDER BY `purchases`.`id` DESC LIMIT 20;

-- name: rails_page_with_count
SELECT purchases.*, COUNT(purchase_lines.id) AS n FROM `purchases` LEFT OUTER JOIN `purchase_lines` ON `purchase_lines`.`purchase_id` =
`purchases`.`id` GROUP BY `purchases`.`id` ORDER BY `purchases`.`id` DESC LIMIT 20;

-- name: rails_page_with_having
SELECT `users`.* FROM `users` INNER JOIN `purchases` ON `purchases`.`user_id` = `users`.`id` GROUP BY `users`.`id` HAVING (COUNT(*) > 1)
ORDER BY `users`.`id` DESC LIMIT 20;

-- name: rails_counts_of_groups
SELECT COUNT(*) AS count_all, `purchases`.`user_id` AS purchases_user_id FROM `purchases` GROUP BY `purchases`.`user_id` ORDER BY
`purchases`.`user_id` DESC LIMIT 20;

-- name: rails_missing_page
SELECT `users`.* FROM `users` LEFT OUTER JOIN `purchases` ON `purchases`.`user_id` = `users`.`id` WHERE `purchases`.`id` IS NULL ORDER BY
`users`.`id` ASC LIMIT 20;

-- name: rails_page_in_subquery
SELECT `users`.* FROM `users` WHERE `users`.`id` IN (SELECT `purchases`.`user_id` FROM `purchases` WHERE `purchases`.`state` = 'sent') ORDER
BY `users`.`id` DESC LIMIT 20;

-- name: rails_through_count
SELECT COUNT(*) FROM `purchase_lines` INNER JOIN `purchases` ON `purchase_lines`.`purchase_id` = `purchases`.`id` WHERE
`purchases`.`user_id` = 77;

-- name: rails_count_of_page
SELECT COUNT(*) FROM (SELECT 1 AS one FROM `purchases` WHERE `purchases`.`state` = 'sent' LIMIT 50) subquery_for_count;

-- name: rails_distinct_count
SELECT COUNT(DISTINCT `users`.`id`) FROM `users` INNER JOIN `purchases` ON `purchases`.`user_id` = `users`.`id` WHERE `purchases`.`state` =
'disputed';

-- name: rails_any
SELECT 1 AS one FROM `purchases` INNER JOIN `purchase_lines` ON `purchase_lines`.`purchase_id` = `purchases`.`id` WHERE `purchases`.`state`
= 'paid' LIMIT 1;

-- name: rails_cursor
SELECT `purchases`.* FROM `purchases` WHERE ((created_at, id) > ('2025-12-28 00:00:00', 4000)) ORDER BY `purchases`.`created_at` ASC,
`purchases`.`id` ASC LIMIT 20;

-- name: rails_json_arrow
SELECT `documents`.* FROM `documents` WHERE (meta->>'$.ref' = 'r77');

-- name: rails_json_member
SELECT `documents`.* FROM `documents` WHERE (3 MEMBER OF (meta->'$.tags')) ORDER BY `documents`.`id` ASC LIMIT 20;

-- name: prisma_cursor_in_derived_table
SELECT `purchases`.`id`, `purchases`.`state` FROM `purchases`,
(SELECT `purchases`.`id` AS `Purchase_id_0` FROM `purchases` WHERE (`purchases`.`id`) = (3000)) AS `order_cmp`
WHERE `purchases`.`id` >= `order_cmp`.`Purchase_id_0` ORDER BY `purchases`.`id` ASC LIMIT 20 OFFSET 1;

-- name: prisma_cursor_with_tie_in_derived_table
SELECT `purchases`.`id`, `purchases`.`state` FROM `purchases`,
(SELECT `purchases`.`created_at` AS `Purchase_created_at_0`, `purchases`.`id` AS `Purchase_id_1` FROM `purchases`
WHERE (`purchases`.`id`) = (3000)) AS `order_cmp`
WHERE ((`purchases`.`created_at` = `order_cmp`.`Purchase_created_at_0` AND `purchases`.`id` <= `order_cmp`.`Purchase_id_1`)
OR (`purchases`.`created_at` < `order_cmp`.`Purchase_created_at_0`))
ORDER BY `purchases`.`created_at` DESC, `purchases`.`id` DESC LIMIT 20 OFFSET 1;

-- name: prisma_cursor_with_tie_in_subqueries
SELECT `purchases`.`id`, `purchases`.`state` FROM `purchases`
WHERE ((`purchases`.`created_at` = (SELECT `purchases`.`created_at` FROM `purchases` WHERE (`purchases`.`id`) = (3000))
AND `purchases`.`id` <= (SELECT `purchases`.`id` FROM `purchases` WHERE (`purchases`.`id`) = (3000)))
OR (`purchases`.`created_at` < (SELECT `purchases`.`created_at` FROM `purchases` WHERE (`purchases`.`id`) = (3000))))
ORDER BY `purchases`.`created_at` DESC, `purchases`.`id` DESC LIMIT 20 OFFSET 1;
