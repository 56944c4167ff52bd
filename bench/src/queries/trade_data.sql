-- A wholesale business in the shape of TPC-H. At size 100 it has 546,000 rows.

CREATE TABLE regions (id INT PRIMARY KEY, name CHAR(25) NOT NULL);

CREATE TABLE nations (id INT PRIMARY KEY, name CHAR(25) NOT NULL, region_id INT NOT NULL, KEY (region_id));

CREATE TABLE suppliers (
  id INT PRIMARY KEY, name CHAR(25) NOT NULL, address VARCHAR(40) NOT NULL, nation_id INT NOT NULL,
  phone CHAR(15) NOT NULL, balance DECIMAL(15,2) NOT NULL, note VARCHAR(101) NOT NULL, KEY (nation_id));

CREATE TABLE customers (
  id INT PRIMARY KEY, name VARCHAR(25) NOT NULL, address VARCHAR(40) NOT NULL, nation_id INT NOT NULL,
  phone CHAR(15) NOT NULL, balance DECIMAL(15,2) NOT NULL, segment CHAR(10) NOT NULL,
  note VARCHAR(117) NOT NULL, KEY (nation_id));

CREATE TABLE parts (
  id INT PRIMARY KEY, name VARCHAR(55) NOT NULL, maker CHAR(25) NOT NULL, brand CHAR(10) NOT NULL,
  kind VARCHAR(25) NOT NULL, size INT NOT NULL, packing CHAR(10) NOT NULL, price DECIMAL(15,2) NOT NULL,
  note VARCHAR(23) NOT NULL);

CREATE TABLE offers (
  part_id INT NOT NULL, supplier_id INT NOT NULL, stock INT NOT NULL, cost DECIMAL(15,2) NOT NULL,
  note VARCHAR(199) NOT NULL, PRIMARY KEY (part_id, supplier_id), KEY (supplier_id));

CREATE TABLE orders (
  id INT PRIMARY KEY, customer_id INT NOT NULL, status CHAR(1) NOT NULL, total DECIMAL(15,2) NOT NULL,
  placed DATE NOT NULL, priority CHAR(15) NOT NULL, clerk CHAR(15) NOT NULL, rush INT NOT NULL,
  note VARCHAR(79) NOT NULL, KEY (customer_id), KEY (placed));

CREATE TABLE items (
  order_id INT NOT NULL, position INT NOT NULL, part_id INT NOT NULL, supplier_id INT NOT NULL,
  quantity DECIMAL(15,2) NOT NULL, price DECIMAL(15,2) NOT NULL, discount DECIMAL(15,2) NOT NULL,
  tax DECIMAL(15,2) NOT NULL, returned CHAR(1) NOT NULL, status CHAR(1) NOT NULL, shipped DATE NOT NULL,
  promised DATE NOT NULL, received DATE NOT NULL, handover CHAR(25) NOT NULL, carrier CHAR(10) NOT NULL,
  note VARCHAR(44) NOT NULL,
  PRIMARY KEY (order_id, position), KEY (part_id, supplier_id), KEY (supplier_id), KEY (shipped));

INSERT INTO regions VALUES (0, 'AFRICA'), (1, 'AMERICA'), (2, 'ASIA'), (3, 'EUROPE'), (4, 'OCEANIA');

-- rows: 25
INSERT INTO nations
SELECT n - 1, ELT(n, 'KENYA', 'BRAZIL', 'JAPAN', 'FRANCE', 'FIJI', 'GHANA', 'CANADA', 'INDIA', 'GERMANY', 'SAMOA',
  'EGYPT', 'PERU', 'CHINA', 'POLAND', 'TONGA', 'MALI', 'CHILE', 'NEPAL', 'SPAIN', 'PALAU',
  'TOGO', 'CUBA', 'LAOS', 'ITALY', 'NAURU'), (n - 1) % 5
FROM {batch};

-- rows: {6}
INSERT INTO suppliers
SELECT n, CONCAT('Supplier ', LPAD(n, 9, '0')), LEFT(MD5(n), 24), n * 7 % 25,
  CONCAT(10 + n * 7 % 25, '-', 1000000 + CRC32(n * 11) % 9000000), CRC32(n * 13) % 1100000 / 100 - 1000,
  IF(n % 97 = 5, 'several customers have sent complaints', CONCAT('delivers as agreed ', MD5(n + 1)))
FROM {batch};

-- rows: {95}
INSERT INTO customers
SELECT n, CONCAT('Customer ', LPAD(n, 9, '0')), LEFT(MD5(n), 24), CRC32(n * 17) % 25,
  CONCAT(10 + CRC32(n * 17) % 25, '-', 1000000 + CRC32(n * 11) % 9000000), CRC32(n * 19) % 1100000 / 100 - 1000,
  ELT(1 + CRC32(n * 23) % 5, 'CARS', 'BUILDING', 'FURNITURE', 'MACHINES', 'HOUSEHOLD'), REPEAT(MD5(n + 2), 2)
FROM {batch};

-- rows: {126}
INSERT INTO parts
SELECT n,
  CONCAT_WS(' ',
    ELT(1 + CRC32(n * 29) % 41 % 21, 'amber', 'azure', 'beige', 'black', 'blue', 'brown', 'coral', 'cream', 'cyan',
      'green', 'grey', 'ivory', 'khaki', 'lemon', 'lime', 'navy', 'olive', 'pink', 'plum', 'red', 'forest'),
    ELT(1 + CRC32(n * 31) % 7, 'bolt', 'hinge', 'valve', 'gear', 'spring', 'washer', 'bracket'), LEFT(MD5(n), 16)),
  CONCAT('Maker ', 1 + CRC32(n * 37) % 5), CONCAT('Brand ', 1 + CRC32(n * 37) % 5, 1 + CRC32(n * 41) % 5),
  CONCAT_WS(' ', ELT(1 + CRC32(n * 43) % 6, 'STANDARD', 'SMALL', 'MEDIUM', 'LARGE', 'ECONOMY', 'PROMO'),
    ELT(1 + CRC32(n * 47) % 5, 'COATED', 'CAST', 'PLATED', 'POLISHED', 'BRUSHED'),
    ELT(1 + CRC32(n * 53) % 5, 'TIN', 'NICKEL', 'BRASS', 'STEEL', 'COPPER')),
  1 + CRC32(n * 59) % 50,
  CONCAT_WS(' ', ELT(1 + CRC32(n * 61) % 5, 'SM', 'MED', 'LG', 'XL', 'BULK'),
    ELT(1 + CRC32(n * 67) % 8, 'CASE', 'BOX', 'BAG', 'JAR', 'ROLL', 'PACK', 'CAN', 'DRUM')),
  900 + n % 1000 + n % 100 / 100, LEFT(MD5(n + 3), 14)
FROM {batch};

-- Each part has four suppliers.
-- rows: {504}
INSERT INTO offers
SELECT (n + 3) DIV 4, 1 + ((n + 3) DIV 4 + n % 4 * ({6} DIV 4)) % {6}, 1 + CRC32(n * 71) % 9999,
  1 + CRC32(n * 73) % 99900 / 100, REPEAT(MD5(n), 3)
FROM {batch};

-- A third of the customers have no order.
-- rows: {945}
INSERT INTO orders
SELECT n, 1 + CRC32(n * 79) % ({95} DIV 3) * 3 + CRC32(n * 83) % 2, IF(CRC32(n * 89) % 2406 < 1200, 'F', 'O'),
  1000 + CRC32(n * 97) % 40000000 / 100, DATE '1992-01-01' + INTERVAL CRC32(n * 89) % 2406 DAY,
  ELT(1 + CRC32(n * 101) % 5, '1-URGENT', '2-HIGH', '3-MEDIUM', '4-NONE', '5-LOW'),
  CONCAT('Clerk ', LPAD(CRC32(n * 103) % 1000, 9, '0')), 0,
  CONCAT(IF(CRC32(n * 107) % 100 = 0, 'has special packing requests ', 'nothing to remark '), MD5(n))
FROM {batch};

-- An order has one to seven items, and four on average.
-- rows: {945}
INSERT INTO items
SELECT n, position, part, 1 + (part + CRC32(k * 109) % 4 * ({6} DIV 4)) % {6}, quantity,
  quantity * (900 + part % 1000 + part % 100 / 100), CRC32(k * 113) % 11 / 100, CRC32(k * 127) % 9 / 100,
  IF(day + delay > 1250, 'N', IF(CRC32(k * 131) % 2, 'R', 'A')), IF(day + delay > 1263, 'O', 'F'),
  DATE '1992-01-01' + INTERVAL day + delay DAY, DATE '1992-01-01' + INTERVAL day + 30 + CRC32(k * 137) % 61 DAY,
  DATE '1992-01-01' + INTERVAL day + delay + 1 + CRC32(k * 139) % 30 DAY,
  ELT(1 + CRC32(k * 149) % 4, 'IN PERSON', 'CASH ON DELIVERY', 'NONE', 'TAKE BACK'),
  ELT(1 + CRC32(k * 151) % 7, 'AIR', 'EXPRESS', 'RAIL', 'SHIP', 'TRUCK', 'MAIL', 'COURIER'), LEFT(MD5(k), 26)
FROM (
  SELECT batch.n, p.n AS position, batch.n * 8 + p.n AS k, CRC32(batch.n * 89) % 2406 AS day,
    1 + CRC32((batch.n * 8 + p.n) * 157) % {126} AS part, 1 + CRC32((batch.n * 8 + p.n) * 163) % 50 AS quantity,
    1 + CRC32((batch.n * 8 + p.n) * 167) % 121 AS delay
  FROM {batch} JOIN (SELECT n FROM numbers ORDER BY n LIMIT 7) AS p ON p.n <= 1 + CRC32(batch.n * 173) % 7) AS drawn;

ANALYZE TABLE regions, nations, suppliers, customers, parts, offers, orders, items;
