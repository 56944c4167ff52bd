-- Condition 1: a warehouse has been paid as much as its districts.
SELECT COUNT(*) FROM warehouses w
WHERE NOT (paid <=> (SELECT SUM(d.paid) FROM districts d WHERE d.warehouse = w.id));

-- Condition 2: a district's next order follows its last order, and its last new order if it has any.
SELECT COUNT(*) FROM districts d
WHERE NOT (next_order - 1 <=> (SELECT MAX(o.id) FROM orders o WHERE o.warehouse = d.warehouse AND o.district = d.id))
  OR next_order - 1 <> (SELECT MAX(n.id) FROM new_orders n WHERE n.warehouse = d.warehouse AND n.district = d.id);

-- Condition 3: the new orders of a district have no gaps.
SELECT COUNT(*) FROM (
  SELECT MAX(id) - MIN(id) + 1 - COUNT(*) AS gaps FROM new_orders GROUP BY warehouse, district) n
WHERE gaps <> 0;

-- Condition 4: a district has as many order lines as its orders say.
SELECT COUNT(*) FROM districts d
WHERE NOT ((SELECT SUM(line_count) FROM orders o WHERE o.warehouse = d.warehouse AND o.district = d.id)
  <=> (SELECT COUNT(*) FROM order_lines l WHERE l.warehouse = d.warehouse AND l.district = d.id));

-- Condition 5: an order is new exactly if it has no carrier.
SELECT COUNT(*) FROM orders o
LEFT JOIN new_orders n ON n.warehouse = o.warehouse AND n.district = o.district AND n.id = o.id
WHERE (o.carrier IS NULL) <> (n.id IS NOT NULL);

-- Condition 6: an order has as many lines as it says.
SELECT COUNT(*) FROM orders o
LEFT JOIN (SELECT warehouse, district, order_id, COUNT(*) AS found FROM order_lines GROUP BY 1, 2, 3) l
  ON l.warehouse = o.warehouse AND l.district = o.district AND l.order_id = o.id
WHERE NOT (o.line_count <=> l.found);

-- Condition 7: a line is delivered exactly if its order has a carrier.
SELECT COUNT(*) FROM order_lines l
LEFT JOIN orders o ON o.warehouse = l.warehouse AND o.district = l.district AND o.id = l.order_id
WHERE o.id IS NULL OR (l.delivered IS NULL) <> (o.carrier IS NULL);

-- Condition 8: a warehouse has been paid the sum of its payments.
SELECT COUNT(*) FROM warehouses w
LEFT JOIN (SELECT warehouse, SUM(amount) AS total FROM payments GROUP BY 1) p ON p.warehouse = w.id
WHERE NOT (w.paid <=> p.total);

-- Condition 9: a district has been paid the sum of its payments.
SELECT COUNT(*) FROM districts d
LEFT JOIN (SELECT warehouse, district, SUM(amount) AS total FROM payments GROUP BY 1, 2) p
  ON p.warehouse = d.warehouse AND p.district = d.id
WHERE NOT (d.paid <=> p.total);

-- Condition 10: a customer's balance is what was delivered less the payments.
SELECT COUNT(*) FROM customers c
LEFT JOIN (
  SELECT o.warehouse, o.district, o.customer, SUM(l.amount) AS total FROM orders o
  JOIN order_lines l ON l.warehouse = o.warehouse AND l.district = o.district AND l.order_id = o.id
  WHERE l.delivered IS NOT NULL GROUP BY 1, 2, 3) d
  ON d.warehouse = c.warehouse AND d.district = c.district AND d.customer = c.id
LEFT JOIN (
  SELECT customer_warehouse, customer_district, customer, SUM(amount) AS total FROM payments GROUP BY 1, 2, 3) p
  ON p.customer_warehouse = c.warehouse AND p.customer_district = c.district AND p.customer = c.id
WHERE NOT (c.balance <=> COALESCE(d.total, 0) - p.total);

-- Condition 11: the orders of a district that are not new are the first 70 % and those delivered since.
SELECT COUNT(*) FROM districts d
WHERE NOT ((SELECT COUNT(*) FROM orders o WHERE o.warehouse = d.warehouse AND o.district = d.id)
  - (SELECT COUNT(*) FROM new_orders n WHERE n.warehouse = d.warehouse AND n.district = d.id)
  <=> (SELECT COUNT(*) * 0.7 + SUM(deliveries) FROM customers c WHERE c.warehouse = d.warehouse AND c.district = d.id));

-- Condition 12: a customer's balance and paid amount add up to what was delivered.
SELECT COUNT(*) FROM customers c
LEFT JOIN (
  SELECT o.warehouse, o.district, o.customer, SUM(l.amount) AS total FROM orders o
  JOIN order_lines l ON l.warehouse = o.warehouse AND l.district = o.district AND l.order_id = o.id
  WHERE l.delivered IS NOT NULL GROUP BY 1, 2, 3) d
  ON d.warehouse = c.warehouse AND d.district = c.district AND d.customer = c.id
WHERE c.balance + c.paid <> COALESCE(d.total, 0);
