-- The tables of a web application, a shop and a WordPress site, with skewed values. At size 100,
-- `events` has 200,000 rows. Tenant 1 owns half of them, and user 1 a tenth.

CREATE TABLE tenants (id INT PRIMARY KEY, name VARCHAR(40) NOT NULL, plan VARCHAR(10) NOT NULL, UNIQUE KEY (name));

CREATE TABLE users (
  id BIGINT PRIMARY KEY, tenant_id INT NOT NULL, email VARCHAR(120) NOT NULL, name VARCHAR(60) NOT NULL,
  country CHAR(2) NOT NULL, is_staff TINYINT(1) NOT NULL, manager_id BIGINT, created_at DATETIME NOT NULL,
  deleted_at DATETIME, UNIQUE KEY (email), KEY (tenant_id), KEY (manager_id), KEY (country, name), KEY (deleted_at));

CREATE TABLE events (
  id BIGINT PRIMARY KEY, tenant_id INT NOT NULL, user_id BIGINT NOT NULL, kind VARCHAR(20) NOT NULL,
  at DATETIME NOT NULL, amount INT NOT NULL, path VARCHAR(200) NOT NULL, payload VARCHAR(200),
  KEY (tenant_id), KEY (user_id), KEY (at), KEY (kind, at), KEY (path(12)));

CREATE TABLE old_events (
  id BIGINT PRIMARY KEY, tenant_id INT NOT NULL, user_id BIGINT NOT NULL, kind VARCHAR(20) NOT NULL,
  at DATETIME NOT NULL, amount INT NOT NULL, KEY (user_id));

CREATE TABLE products (
  id INT PRIMARY KEY, category_id INT NOT NULL, sku VARCHAR(20) NOT NULL, title VARCHAR(80) NOT NULL,
  price DECIMAL(10,2) NOT NULL, attributes JSON, UNIQUE KEY (sku), KEY (category_id, price DESC));

CREATE TABLE purchases (
  id BIGINT PRIMARY KEY, user_id BIGINT NOT NULL, state ENUM('cart', 'paid', 'sent', 'disputed') NOT NULL,
  total DECIMAL(10,2) NOT NULL, coupon VARCHAR(12), created_at DATETIME(6) NOT NULL,
  KEY (user_id, created_at), KEY (state), KEY (coupon), KEY (created_at));

CREATE TABLE purchase_lines (
  id BIGINT PRIMARY KEY, purchase_id BIGINT NOT NULL, product_id INT NOT NULL, quantity INT NOT NULL,
  KEY (purchase_id), KEY (product_id));

CREATE TABLE tasks (
  id BIGINT PRIMARY KEY, queue VARCHAR(20) NOT NULL, state VARCHAR(10) NOT NULL, priority INT NOT NULL,
  run_at DATETIME NOT NULL, KEY (state, priority, run_at), KEY (queue, run_at));

CREATE TABLE documents (
  id INT PRIMARY KEY, user_id BIGINT NOT NULL, meta JSON NOT NULL, ref VARCHAR(20) AS (meta->>'$.ref'),
  KEY (user_id), KEY (ref), KEY ((CAST(meta->>'$.code' AS CHAR(20)) COLLATE utf8mb4_bin)));

CREATE TABLE wp_posts (
  ID BIGINT UNSIGNED PRIMARY KEY, post_author BIGINT UNSIGNED NOT NULL, post_date DATETIME NOT NULL,
  post_title TEXT NOT NULL, post_content LONGTEXT NOT NULL, post_status VARCHAR(20) NOT NULL,
  post_name VARCHAR(200) NOT NULL, post_parent BIGINT UNSIGNED NOT NULL, post_type VARCHAR(20) NOT NULL,
  KEY (post_name(191)), KEY (post_type, post_status, post_date, ID), KEY (post_parent), KEY (post_author)
) COLLATE utf8mb4_unicode_520_ci;

CREATE TABLE wp_postmeta (
  meta_id BIGINT UNSIGNED PRIMARY KEY, post_id BIGINT UNSIGNED NOT NULL, meta_key VARCHAR(255), meta_value LONGTEXT,
  KEY (post_id), KEY (meta_key(191))
) COLLATE utf8mb4_unicode_520_ci;

CREATE TABLE wp_terms (
  term_id BIGINT UNSIGNED PRIMARY KEY, name VARCHAR(200) NOT NULL, slug VARCHAR(200) NOT NULL, KEY (slug(191))
) COLLATE utf8mb4_unicode_520_ci;

CREATE TABLE wp_term_taxonomy (
  term_taxonomy_id BIGINT UNSIGNED PRIMARY KEY, term_id BIGINT UNSIGNED NOT NULL, taxonomy VARCHAR(32) NOT NULL,
  UNIQUE KEY (term_id, taxonomy), KEY (taxonomy)
) COLLATE utf8mb4_unicode_520_ci;

CREATE TABLE wp_term_relationships (
  object_id BIGINT UNSIGNED NOT NULL, term_taxonomy_id BIGINT UNSIGNED NOT NULL,
  PRIMARY KEY (object_id, term_taxonomy_id), KEY (term_taxonomy_id));

CREATE VIEW all_events AS
SELECT id, tenant_id, user_id, kind, at, amount FROM events
UNION ALL SELECT id, tenant_id, user_id, kind, at, amount FROM old_events;

CREATE VIEW spending AS SELECT user_id, COUNT(*) AS purchases, SUM(total) AS total FROM purchases GROUP BY user_id;

CREATE VIEW active_users AS
SELECT u.id, u.email, u.name, t.name AS tenant FROM users u JOIN tenants t ON t.id = u.tenant_id
WHERE u.deleted_at IS NULL;

-- rows: 200
INSERT INTO tenants SELECT n, CONCAT('tenant-', n), IF(n % 20 = 1, 'enterprise', 'free') FROM {batch};

-- rows: {400}
INSERT INTO users
SELECT n, IF(CRC32(n * 11) % 2, 1, 2 + CRC32(n * 13) % 199), CONCAT('user', n, '@example.org'),
  CONCAT(ELT(1 + CRC32(n * 17) % 8, 'Ada', 'Ben', 'Cleo', 'Dev', 'Eva', 'Finn', 'Gus', 'Hana'), ' ', LEFT(MD5(n), 8)),
  IF(n % 500 = 7, 'IS', ELT(1 + CRC32(n * 19) % 8, 'US', 'US', 'US', 'US', 'DE', 'DE', 'FR', 'JP')), n % 400 = 3,
  NULLIF(n DIV 8, 0), TIMESTAMP '2020-01-01 00:00:00' + INTERVAL n HOUR,
  IF(n % 200 = 9, TIMESTAMP '2025-01-01 00:00:00' + INTERVAL n MINUTE, NULL)
FROM {batch};

-- One event a minute, up to the end of 2025.
-- rows: {2000}
INSERT INTO events
SELECT n, IF(CRC32(n * 23) % 2, 1, 2 + CRC32(n * 29) % 199), IF(CRC32(n * 31) % 10, 1 + CRC32(n * 37) % {360}, 1),
  CASE WHEN n % 2500 = 77 THEN 'refund' WHEN CRC32(n * 41) % 10 < 8 THEN 'view'
    ELSE ELT(1 + CRC32(n * 43) % 4, 'click', 'login', 'search', 'share') END,
  TIMESTAMP '2026-01-01 00:00:00' - INTERVAL {2000} - n MINUTE, CRC32(n * 47) % 1000,
  CONCAT('/', MD5(n), '/index.html'), IF(n % 3, REPEAT(LEFT(MD5(n + 1), 20), 3), NULL)
FROM {batch};

-- rows: {600}
INSERT INTO old_events
SELECT 100000000 + n, 1 + CRC32(n * 53) % 200, 1 + CRC32(n * 59) % {360}, 'view',
  TIMESTAMP '2019-01-01 00:00:00' + INTERVAL n MINUTE, CRC32(n * 61) % 1000
FROM {batch};

-- rows: {50}
INSERT INTO products
SELECT n, IF(n % 3, 2 + CRC32(n * 67) % 40, 1), CONCAT('SKU-', LPAD(n, 7, '0')), CONCAT('Product ', MD5(n)),
  1 + CRC32(n * 71) % 50000 / 100, JSON_OBJECT('colour', ELT(1 + n % 4, 'red', 'green', 'blue', 'black'), 'size', n % 7)
FROM {batch};

-- rows: {500}
INSERT INTO purchases
SELECT n, IF(CRC32(n * 73) % 10, 1 + CRC32(n * 79) % {300}, 1),
  CASE WHEN n % 1000 = 13 THEN 'disputed' WHEN n % 50 = 1 THEN 'cart' WHEN n % 20 = 2 THEN 'paid' ELSE 'sent' END,
  5 + CRC32(n * 83) % 90000 / 100, IF(n % 100 = 4, CONCAT('SAVE', n DIV 100 % 25), NULL),
  TIMESTAMP '2026-01-01 00:00:00' - INTERVAL ({500} - n) * 10 MINUTE
FROM {batch};

-- Product 1 is in a fifth of the lines.
-- rows: {1000}
INSERT INTO purchase_lines
SELECT n, (n + 1) DIV 2, IF(CRC32(n * 89) % 5, 1 + CRC32(n * 97) % {48}, 1), 1 + CRC32(n * 101) % 5 FROM {batch};

-- rows: {400}
INSERT INTO tasks
SELECT n, ELT(1 + CRC32(n * 103) % 6, 'default', 'default', 'default', 'mail', 'mail', 'reports'),
  CASE WHEN n > {396} THEN 'ready' WHEN n % 700 = 5 THEN 'failed' ELSE 'done' END, CRC32(n * 107) % 3,
  TIMESTAMP '2026-01-01 00:00:00' - INTERVAL {400} - n MINUTE
FROM {batch};

-- rows: {100}
INSERT INTO documents (id, user_id, meta)
SELECT n, 1 + CRC32(n * 139) % {300},
  JSON_OBJECT('ref', CONCAT('r', n), 'code', CONCAT('c', n), 'tags', JSON_ARRAY(n % 10, 10 + n % 7))
FROM {batch};

-- rows: {200}
INSERT INTO wp_posts
SELECT n, IF(n % 3, 1, 2 + CRC32(n * 109) % 50), TIMESTAMP '2026-01-01 00:00:00' - INTERVAL ({200} - n) * 3 HOUR,
  CONCAT('Title ', MD5(n)), REPEAT(CONCAT(MD5(n + 5), ' '), 10),
  CASE WHEN n % 5 > 2 THEN 'inherit' WHEN n % 100 = 1 THEN 'draft' WHEN n % 100 = 2 THEN 'private' ELSE 'publish' END,
  CONCAT('post-', n), IF(n % 5 > 2, n - n % 5 + 1, 0),
  CASE WHEN n % 5 = 3 THEN 'revision' WHEN n % 5 = 4 THEN 'attachment' WHEN n % 250 = 10 THEN 'page' ELSE 'post' END
FROM {batch};

-- rows: {1000}
INSERT INTO wp_postmeta
SELECT n, (n + 4) DIV 5,
  IF(n % 1500 = 30, '_featured', ELT(1 + n % 5, '_edit_lock', '_thumbnail_id', '_price', '_stock', 'views')),
  CRC32(n * 113) % 1000
FROM {batch};

-- rows: 300
INSERT INTO wp_terms SELECT n, CONCAT('Term ', n), CONCAT('term-', n) FROM {batch};

-- rows: 300
INSERT INTO wp_term_taxonomy SELECT n, n, IF(n <= 20, 'category', 'post_tag') FROM {batch};

-- Each post has a category and a tag. Half are in category 1.
-- rows: {400}
INSERT INTO wp_term_relationships
SELECT (n + 1) DIV 2, IF(n % 2, IF(CRC32(n * 127) % 2, 1, 2 + CRC32(n * 131) % 19), 21 + CRC32(n * 137) % 280)
FROM {batch};

ANALYZE TABLE tenants, users, events, old_events, products, purchases, purchase_lines, tasks, documents,
  wp_posts, wp_postmeta, wp_terms, wp_term_taxonomy, wp_term_relationships;
