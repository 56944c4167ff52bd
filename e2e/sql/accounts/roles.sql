CREATE DATABASE shop
CREATE TABLE shop.orders (id INT PRIMARY KEY)
CREATE TABLE shop.prices (id INT PRIMARY KEY)
CREATE ROLE clerk, pricing, 'watch'@'10.%'
CREATE ROLE clerk
CREATE ROLE IF NOT EXISTS clerk
SHOW WARNINGS
CREATE USER ann IDENTIFIED WITH mysql_native_password BY 'a'
GRANT INSERT, SELECT ON shop.* TO clerk
GRANT UPDATE ON shop.prices TO pricing
GRANT PROCESS ON *.* TO 'watch'@'10.%'
GRANT DELETE ON shop.orders TO ann
GRANT pricing TO clerk
GRANT clerk, 'watch'@'10.%' TO ann
GRANT clerk TO pricing
GRANT clerk TO clerk
GRANT nobody TO ann
GRANT clerk TO nobody
SHOW GRANTS FOR ann
SHOW GRANTS FOR ann USING clerk
SHOW GRANTS FOR ann USING clerk, 'watch'@'10.%'
SHOW GRANTS FOR ann USING pricing
SHOW GRANTS FOR clerk
SHOW CREATE USER clerk
login clerk x

# A role gives nothing until it is active.
login ann a
u> SELECT CURRENT_ROLE(), CURRENT_USER()
u> SELECT * FROM shop.orders
u> SET ROLE pricing
u> SET ROLE clerk
u> SELECT CURRENT_ROLE()
u> INSERT INTO shop.prices VALUES (1)
u> UPDATE shop.prices SET id = 2
u> UPDATE shop.orders SET id = 2
u> SHOW GRANTS
u> SHOW TABLES FROM shop
u> SELECT * FROM information_schema.APPLICABLE_ROLES ORDER BY GRANTEE, ROLE_NAME
u> SELECT * FROM information_schema.ENABLED_ROLES
u> SELECT * FROM information_schema.ADMINISTRABLE_ROLE_AUTHORIZATIONS
u> SELECT GRANTEE, TABLE_NAME, PRIVILEGE_TYPE FROM information_schema.ROLE_TABLE_GRANTS
u> SELECT * FROM information_schema.TABLE_PRIVILEGES
u> PREPARE reading FROM 'SELECT * FROM shop.prices'
u> EXECUTE reading
u> SET ROLE ALL
u> SELECT CURRENT_ROLE()
u> SET ROLE ALL EXCEPT clerk
u> SELECT CURRENT_ROLE()
u> EXECUTE reading
u> SET ROLE NONE
u> SHOW GRANTS

# SET ROLE does not end a transaction.
u> SET ROLE clerk
u> BEGIN
u> INSERT INTO shop.orders VALUES (1)
u> SET ROLE DEFAULT
u> ROLLBACK
SELECT * FROM shop.orders

# A user chooses its own default roles, and nothing else.
u> SET DEFAULT ROLE pricing TO ann
u> SET DEFAULT ROLE clerk TO ann
u> SET DEFAULT ROLE NONE TO clerk
u> CREATE ROLE own
u> DROP ROLE clerk
u> GRANT pricing TO ann
u> SHOW CREATE USER clerk
u> SELECT * FROM mysql.user
login ann a
u> SELECT CURRENT_ROLE()
u> SELECT * FROM shop.prices
SELECT * FROM mysql.role_edges ORDER BY 2
SELECT * FROM mysql.default_roles
SELECT Host, User, Select_priv, Process_priv, account_locked, password_expired, authentication_string = '' FROM mysql.user WHERE User IN ('ann', 'clerk', 'watch') ORDER BY User
SELECT * FROM mysql.db WHERE Db = 'shop'
SELECT Host, Db, User, Table_name, Table_priv, Column_priv FROM mysql.tables_priv WHERE Db = 'shop' ORDER BY User

# A view has the default roles of its definer.
CREATE DEFINER = ann VIEW shop.cheap AS SELECT * FROM shop.prices
SELECT * FROM shop.cheap
ALTER USER ann DEFAULT ROLE NONE
SELECT * FROM shop.cheap
SET DEFAULT ROLE ALL TO ann
SELECT * FROM mysql.default_roles ORDER BY 4

# Changes reach a session whose role is active.
REVOKE pricing FROM clerk
u> UPDATE shop.prices SET id = 3
GRANT UPDATE ON shop.* TO clerk
u> UPDATE shop.prices SET id = 3
REVOKE clerk FROM ann
u> SELECT * FROM shop.prices
REVOKE nobody FROM ann
SHOW GRANTS FOR ann

# A new role does not get the members of a dropped one.
CREATE USER bob IDENTIFIED WITH mysql_native_password BY 'b' DEFAULT ROLE clerk
CREATE USER eve DEFAULT ROLE nobody
login bob b
u> SELECT * FROM shop.prices
DROP ROLE clerk
CREATE ROLE clerk
GRANT SELECT ON shop.* TO clerk
u> SELECT * FROM shop.prices
SHOW GRANTS FOR bob
DROP ROLE nobody
DROP ROLE IF EXISTS nobody, clerk, pricing, 'watch'@'10.%'
SHOW WARNINGS
DROP USER ann, bob
DROP DATABASE shop
