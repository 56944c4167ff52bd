CREATE TABLE warehouses (
  id INT PRIMARY KEY, name VARCHAR(10) NOT NULL, address VARCHAR(71) NOT NULL,
  tax DECIMAL(4,4) NOT NULL, paid DECIMAL(12,2) NOT NULL);

CREATE TABLE districts (
  warehouse INT, id INT, name VARCHAR(10) NOT NULL, address VARCHAR(71) NOT NULL,
  tax DECIMAL(4,4) NOT NULL, paid DECIMAL(12,2) NOT NULL, next_order INT NOT NULL,
  PRIMARY KEY (warehouse, id));

CREATE TABLE customers (
  warehouse INT, district INT, id INT, first_name VARCHAR(16) NOT NULL, last_name VARCHAR(16) NOT NULL,
  address VARCHAR(87) NOT NULL, has_bad_credit BOOL NOT NULL, discount DECIMAL(4,4) NOT NULL,
  balance DECIMAL(12,2) NOT NULL, paid DECIMAL(12,2) NOT NULL, payments INT NOT NULL,
  deliveries INT NOT NULL, notes VARCHAR(500) NOT NULL,
  PRIMARY KEY (warehouse, district, id), KEY (warehouse, district, last_name, first_name));

CREATE TABLE payments (
  id BIGINT AUTO_INCREMENT PRIMARY KEY, warehouse INT NOT NULL, district INT NOT NULL,
  customer_warehouse INT NOT NULL, customer_district INT NOT NULL, customer INT NOT NULL,
  made DATETIME NOT NULL, amount DECIMAL(6,2) NOT NULL, note VARCHAR(24) NOT NULL);

CREATE TABLE orders (
  warehouse INT, district INT, id INT, customer INT NOT NULL, placed DATETIME NOT NULL, carrier INT,
  line_count INT NOT NULL, is_local BOOL NOT NULL,
  PRIMARY KEY (warehouse, district, id), KEY (warehouse, district, customer, id));

CREATE TABLE new_orders (warehouse INT, district INT, id INT, PRIMARY KEY (warehouse, district, id));

CREATE TABLE order_lines (
  warehouse INT, district INT, order_id INT, number INT, item INT NOT NULL, supplier INT NOT NULL,
  delivered DATETIME, quantity INT NOT NULL, amount DECIMAL(6,2) NOT NULL, label CHAR(24) NOT NULL,
  PRIMARY KEY (warehouse, district, order_id, number));

CREATE TABLE items (
  id INT PRIMARY KEY, name VARCHAR(24) NOT NULL, price DECIMAL(5,2) NOT NULL, notes VARCHAR(50) NOT NULL);

CREATE TABLE stock (
  warehouse INT, item INT, quantity INT NOT NULL, sold INT NOT NULL, orders INT NOT NULL,
  remote_orders INT NOT NULL, labels VARCHAR(240) NOT NULL, notes VARCHAR(50) NOT NULL,
  PRIMARY KEY (warehouse, item));
