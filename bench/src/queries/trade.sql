-- The 22 business questions of TPC-H, asked of the tables in trade_data.sql. This is not the TPC-H
-- benchmark, and its results cannot be compared with published ones.

-- name: q01_pricing_summary
SELECT returned, status, SUM(quantity), SUM(price), SUM(price * (1 - discount)),
  SUM(price * (1 - discount) * (1 + tax)), AVG(quantity), AVG(price), AVG(discount), COUNT(*)
FROM items WHERE shipped <= DATE '1998-12-01' - INTERVAL 90 DAY
GROUP BY returned, status ORDER BY returned, status;

-- name: q02_cheapest_supplier
SELECT s.balance, s.name, n.name, p.id, p.maker, s.address, s.phone, s.note
FROM parts p, suppliers s, offers f, nations n, regions r
WHERE p.id = f.part_id AND s.id = f.supplier_id AND p.size = 15 AND p.kind LIKE '%BRASS'
  AND s.nation_id = n.id AND n.region_id = r.id AND r.name = 'EUROPE'
  AND f.cost = (
    SELECT MIN(f2.cost) FROM offers f2, suppliers s2, nations n2, regions r2
    WHERE f2.part_id = p.id AND s2.id = f2.supplier_id AND s2.nation_id = n2.id
      AND n2.region_id = r2.id AND r2.name = 'EUROPE')
ORDER BY s.balance DESC, n.name, s.name, p.id LIMIT 100;

-- name: q03_unshipped_orders
SELECT i.order_id, SUM(i.price * (1 - i.discount)) AS revenue, o.placed, o.rush
FROM customers c, orders o, items i
WHERE c.segment = 'BUILDING' AND c.id = o.customer_id AND i.order_id = o.id
  AND o.placed < DATE '1995-03-15' AND i.shipped > DATE '1995-03-15'
GROUP BY i.order_id, o.placed, o.rush ORDER BY revenue DESC, o.placed, i.order_id LIMIT 10;

-- name: q04_late_orders
SELECT o.priority, COUNT(*) FROM orders o
WHERE o.placed >= DATE '1993-07-01' AND o.placed < DATE '1993-07-01' + INTERVAL 3 MONTH
  AND EXISTS (SELECT * FROM items i WHERE i.order_id = o.id AND i.promised < i.received)
GROUP BY o.priority ORDER BY o.priority;

-- name: q05_local_revenue
SELECT n.name, SUM(i.price * (1 - i.discount)) AS revenue
FROM customers c, orders o, items i, suppliers s, nations n, regions r
WHERE c.id = o.customer_id AND i.order_id = o.id AND i.supplier_id = s.id AND c.nation_id = s.nation_id
  AND s.nation_id = n.id AND n.region_id = r.id AND r.name = 'ASIA'
  AND o.placed >= DATE '1994-01-01' AND o.placed < DATE '1994-01-01' + INTERVAL 1 YEAR
GROUP BY n.name ORDER BY revenue DESC, n.name;

-- name: q06_discounts_given
SELECT SUM(price * discount) FROM items
WHERE shipped >= DATE '1994-01-01' AND shipped < DATE '1994-01-01' + INTERVAL 1 YEAR
  AND discount BETWEEN 0.06 - 0.01 AND 0.06 + 0.01 AND quantity < 24;

-- name: q07_trade_of_two_nations
SELECT seller, buyer, year, SUM(volume) FROM (
  SELECT n1.name AS seller, n2.name AS buyer, EXTRACT(YEAR FROM i.shipped) AS year,
    i.price * (1 - i.discount) AS volume
  FROM suppliers s, items i, orders o, customers c, nations n1, nations n2
  WHERE s.id = i.supplier_id AND o.id = i.order_id AND c.id = o.customer_id
    AND s.nation_id = n1.id AND c.nation_id = n2.id
    AND (n1.name = 'FRANCE' AND n2.name = 'GERMANY' OR n1.name = 'GERMANY' AND n2.name = 'FRANCE')
    AND i.shipped BETWEEN DATE '1995-01-01' AND DATE '1996-12-31') AS trade
GROUP BY seller, buyer, year ORDER BY seller, buyer, year;

-- name: q08_market_share
SELECT year, SUM(CASE WHEN nation = 'BRAZIL' THEN volume ELSE 0 END) / SUM(volume) FROM (
  SELECT EXTRACT(YEAR FROM o.placed) AS year, i.price * (1 - i.discount) AS volume, n2.name AS nation
  FROM parts p, suppliers s, items i, orders o, customers c, nations n1, nations n2, regions r
  WHERE p.id = i.part_id AND s.id = i.supplier_id AND i.order_id = o.id AND o.customer_id = c.id
    AND c.nation_id = n1.id AND n1.region_id = r.id AND r.name = 'AMERICA' AND s.nation_id = n2.id
    AND o.placed BETWEEN DATE '1995-01-01' AND DATE '1996-12-31' AND p.kind = 'ECONOMY COATED STEEL') AS sales
GROUP BY year ORDER BY year;

-- name: q09_profit
SELECT nation, year, SUM(amount) FROM (
  SELECT n.name AS nation, EXTRACT(YEAR FROM o.placed) AS year,
    i.price * (1 - i.discount) - f.cost * i.quantity AS amount
  FROM parts p, suppliers s, items i, offers f, orders o, nations n
  WHERE s.id = i.supplier_id AND f.supplier_id = i.supplier_id AND f.part_id = i.part_id AND p.id = i.part_id
    AND o.id = i.order_id AND s.nation_id = n.id AND p.name LIKE '%green%') AS profit
GROUP BY nation, year ORDER BY nation, year DESC;

-- name: q10_returns
SELECT c.id, c.name, SUM(i.price * (1 - i.discount)) AS lost, c.balance, n.name, c.address, c.phone, c.note
FROM customers c, orders o, items i, nations n
WHERE c.id = o.customer_id AND i.order_id = o.id AND i.returned = 'R' AND c.nation_id = n.id
  AND o.placed >= DATE '1993-10-01' AND o.placed < DATE '1993-10-01' + INTERVAL 3 MONTH
GROUP BY c.id, c.name, c.balance, c.phone, n.name, c.address, c.note ORDER BY lost DESC, c.id LIMIT 20;

-- name: q11_valuable_stock
SELECT f.part_id, SUM(f.cost * f.stock) AS worth FROM offers f, suppliers s, nations n
WHERE f.supplier_id = s.id AND s.nation_id = n.id AND n.name = 'GERMANY'
GROUP BY f.part_id
HAVING SUM(f.cost * f.stock) > (
  SELECT SUM(f.cost * f.stock) / {7} FROM offers f, suppliers s, nations n
  WHERE f.supplier_id = s.id AND s.nation_id = n.id AND n.name = 'GERMANY')
ORDER BY worth DESC, f.part_id;

-- name: q12_carriers
SELECT i.carrier, SUM(CASE WHEN o.priority = '1-URGENT' OR o.priority = '2-HIGH' THEN 1 ELSE 0 END),
  SUM(CASE WHEN o.priority <> '1-URGENT' AND o.priority <> '2-HIGH' THEN 1 ELSE 0 END)
FROM orders o, items i
WHERE o.id = i.order_id AND i.carrier IN ('MAIL', 'SHIP') AND i.promised < i.received AND i.shipped < i.promised
  AND i.received >= DATE '1994-01-01' AND i.received < DATE '1994-01-01' + INTERVAL 1 YEAR
GROUP BY i.carrier ORDER BY i.carrier;

-- name: q13_orders_per_customer
SELECT placed, COUNT(*) AS customers FROM (
  SELECT c.id, COUNT(o.id) AS placed
  FROM customers c LEFT JOIN orders o ON c.id = o.customer_id AND o.note NOT LIKE '%special%requests%'
  GROUP BY c.id) AS counted
GROUP BY placed ORDER BY customers DESC, placed DESC;

-- name: q14_promotions
SELECT 100.00 * SUM(CASE WHEN p.kind LIKE 'PROMO%' THEN i.price * (1 - i.discount) ELSE 0 END)
  / SUM(i.price * (1 - i.discount))
FROM items i, parts p
WHERE i.part_id = p.id AND i.shipped >= DATE '1995-09-01' AND i.shipped < DATE '1995-09-01' + INTERVAL 1 MONTH;

-- name: q15_top_supplier
WITH earned AS (
  SELECT supplier_id, SUM(price * (1 - discount)) AS revenue FROM items
  WHERE shipped >= DATE '1996-01-01' AND shipped < DATE '1996-01-01' + INTERVAL 3 MONTH GROUP BY supplier_id)
SELECT s.id, s.name, s.address, s.phone, e.revenue FROM suppliers s, earned e
WHERE s.id = e.supplier_id AND e.revenue = (SELECT MAX(revenue) FROM earned) ORDER BY s.id;

-- name: q16_suppliers_per_part
SELECT p.brand, p.kind, p.size, COUNT(DISTINCT f.supplier_id) AS sources FROM offers f, parts p
WHERE p.id = f.part_id AND p.brand <> 'Brand 45' AND p.kind NOT LIKE 'MEDIUM POLISHED%'
  AND p.size IN (49, 14, 23, 45, 19, 3, 36, 9)
  AND f.supplier_id NOT IN (SELECT id FROM suppliers WHERE note LIKE '%customers%complaints%')
GROUP BY p.brand, p.kind, p.size ORDER BY sources DESC, p.brand, p.kind, p.size;

-- name: q17_small_quantities
SELECT SUM(i.price) / 7.0 FROM items i, parts p
WHERE p.id = i.part_id AND p.brand = 'Brand 23' AND p.packing = 'MED BOX'
  AND i.quantity < (SELECT 0.2 * AVG(i2.quantity) FROM items i2 WHERE i2.part_id = p.id);

-- name: q18_large_orders
SELECT c.name, c.id, o.id, o.placed, o.total, SUM(i.quantity) FROM customers c, orders o, items i
WHERE o.id IN (SELECT order_id FROM items GROUP BY order_id HAVING SUM(quantity) > 280)
  AND c.id = o.customer_id AND o.id = i.order_id
GROUP BY c.name, c.id, o.id, o.placed, o.total ORDER BY o.total DESC, o.placed, o.id LIMIT 100;

-- name: q19_three_offers
SELECT SUM(i.price * (1 - i.discount)) FROM items i, parts p
WHERE (p.id = i.part_id AND p.brand = 'Brand 12' AND p.packing IN ('SM CASE', 'SM BOX', 'SM PACK', 'SM ROLL')
    AND i.quantity BETWEEN 1 AND 11 AND p.size BETWEEN 1 AND 5
    AND i.carrier IN ('AIR', 'EXPRESS') AND i.handover = 'IN PERSON')
  OR (p.id = i.part_id AND p.brand = 'Brand 23' AND p.packing IN ('MED BAG', 'MED BOX', 'MED ROLL', 'MED PACK')
    AND i.quantity BETWEEN 10 AND 20 AND p.size BETWEEN 1 AND 10
    AND i.carrier IN ('AIR', 'EXPRESS') AND i.handover = 'IN PERSON')
  OR (p.id = i.part_id AND p.brand = 'Brand 34' AND p.packing IN ('LG CASE', 'LG BOX', 'LG PACK', 'LG ROLL')
    AND i.quantity BETWEEN 20 AND 30 AND p.size BETWEEN 1 AND 15
    AND i.carrier IN ('AIR', 'EXPRESS') AND i.handover = 'IN PERSON');

-- name: q20_surplus_stock
SELECT s.name, s.address FROM suppliers s, nations n
WHERE s.nation_id = n.id AND n.name = 'CANADA' AND s.id IN (
  SELECT f.supplier_id FROM offers f
  WHERE f.part_id IN (SELECT id FROM parts WHERE name LIKE 'forest%')
    AND f.stock > (
      SELECT 0.5 * SUM(i.quantity) FROM items i
      WHERE i.part_id = f.part_id AND i.supplier_id = f.supplier_id
        AND i.shipped >= DATE '1994-01-01' AND i.shipped < DATE '1994-01-01' + INTERVAL 1 YEAR))
ORDER BY s.name;

-- name: q21_only_late_supplier
SELECT s.name, COUNT(*) AS delayed_orders FROM suppliers s, items i1, orders o, nations n
WHERE s.id = i1.supplier_id AND o.id = i1.order_id AND o.status = 'F' AND i1.received > i1.promised
  AND EXISTS (SELECT * FROM items i2 WHERE i2.order_id = i1.order_id AND i2.supplier_id <> i1.supplier_id)
  AND NOT EXISTS (
    SELECT * FROM items i3
    WHERE i3.order_id = i1.order_id AND i3.supplier_id <> i1.supplier_id AND i3.received > i3.promised)
  AND s.nation_id = n.id AND n.name = 'EGYPT'
GROUP BY s.name ORDER BY delayed_orders DESC, s.name LIMIT 100;

-- name: q22_idle_customers
SELECT country, COUNT(*), SUM(balance) FROM (
  SELECT SUBSTRING(c.phone FROM 1 FOR 2) AS country, c.balance FROM customers c
  WHERE SUBSTRING(c.phone FROM 1 FOR 2) IN ('13', '31', '23', '29', '30', '18', '17')
    AND c.balance > (
      SELECT AVG(balance) FROM customers
      WHERE balance > 0.00 AND SUBSTRING(phone FROM 1 FOR 2) IN ('13', '31', '23', '29', '30', '18', '17'))
    AND NOT EXISTS (SELECT * FROM orders o WHERE o.customer_id = c.id)) AS idle
GROUP BY country ORDER BY country;
