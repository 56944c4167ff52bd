CREATE TABLE products (
  name VARCHAR(80) PRIMARY KEY,
  price_cents INT NOT NULL,
  stock INT NOT NULL
);

CREATE TABLE orders (
  id BIGINT AUTO_INCREMENT PRIMARY KEY,
  customer VARCHAR(80) NOT NULL,
  product VARCHAR(80) NOT NULL,
  quantity INT NOT NULL CHECK (quantity > 0),
  total_cents INT NOT NULL,
  FOREIGN KEY (product) REFERENCES products (name)
);

INSERT INTO products VALUES ('tea', 450, 10), ('teapot', 2900, 1);
