# One's own password.
CREATE USER cy IDENTIFIED WITH mysql_native_password BY 'a'
CREATE USER di IDENTIFIED WITH mysql_native_password BY 'd'
login cy a
u> SET PASSWORD = 'b'
login cy a
login cy b
u> ALTER USER USER() IDENTIFIED BY 'c' REPLACE 'wrong'
u> ALTER USER USER() IDENTIFIED BY 'c' REPLACE 'b'
u> ALTER USER di IDENTIFIED BY 'x'
u> ALTER USER cy IDENTIFIED BY 'x' REQUIRE NONE
u> ALTER USER cy WITH MAX_USER_CONNECTIONS 0
ALTER USER di IDENTIFIED BY 'x' REPLACE 'd'
login cy c

# TLS and locks.
ALTER USER cy REQUIRE SSL
login cy c
login cy c tls
u> ALTER USER cy REQUIRE NONE
ALTER USER cy ACCOUNT LOCK
login cy c tls
SELECT ssl_type, account_locked FROM mysql.user WHERE User = 'cy'
ALTER USER cy REQUIRE NONE ACCOUNT UNLOCK
login cy c
CREATE USER open REQUIRE SSL ACCOUNT LOCK
SELECT authentication_string, ssl_type FROM mysql.user WHERE User = 'open'
DROP USER cy, di, open

# Accounts of one name have their own passwords and privileges.
CREATE DATABASE sites
CREATE USER 'app'@'127.0.0.2' IDENTIFIED WITH mysql_native_password BY 'two'
login app two
login app two from 127.0.0.2
u> SELECT CURRENT_USER()
CREATE USER 'app'@'127.0.0.2'
CREATE USER 'app'@'127.0.1.%' IDENTIFIED WITH mysql_native_password BY 'pattern'
CREATE USER 'app'@'127.0.2.0/255.255.255.0' IDENTIFIED WITH mysql_native_password BY 'mask'
CREATE USER 'app'@'127.0.3.0/24' IDENTIFIED WITH mysql_native_password BY 'bits'
GRANT SELECT ON sites.* TO app
GRANT SELECT ON sites.* TO 'app'@'127.0.0.2'
GRANT CREATE ON sites.* TO 'app'@'127.0.1.%'
login app mask from 127.0.4.1
login app mask from 127.0.2.9
u> SELECT CURRENT_USER()
login app bits from 127.0.3.9
u> SELECT CURRENT_USER()
login app@127.0.1.% pattern
CREATE USER app IDENTIFIED WITH mysql_native_password BY 'any'
login app any from 127.0.1.7
login app pattern from 127.0.1.7
u> SHOW GRANTS
u> CREATE TABLE sites.t (a INT)
u> SELECT * FROM sites.t
u> SET PASSWORD = 'new'
login app new from 127.0.1.7
login app two from 127.0.0.2
u> SELECT * FROM sites.t
u> SELECT * FROM information_schema.SCHEMA_PRIVILEGES
login app any
u> SELECT CURRENT_USER()
u> SELECT * FROM sites.t
SELECT User, Host FROM mysql.user WHERE User = 'app' ORDER BY Host
SHOW GRANTS FOR 'app'@'10.%'
DROP USER IF EXISTS 'app'@'10.%'
RENAME USER 'app'@'127.0.0.2' TO 'app'@'127.0.1.%'
RENAME USER 'app'@'127.0.0.2' TO 'app'@'127.0.0.3'
login app two from 127.0.0.2
login app two from 127.0.0.3
u> SHOW GRANTS
DROP USER 'app'@'127.0.0.3'
login app new from 127.0.1.7
DROP USER app, 'app'@'127.0.1.%', 'app'@'127.0.2.0/255.255.255.0', 'app'@'127.0.3.0/24'
DROP DATABASE sites

# A view has the privileges of the account that its DEFINER names.
CREATE DATABASE seen
CREATE TABLE seen.secret (a INT)
CREATE USER 'two'@'127.0.0.2'
CREATE USER two IDENTIFIED WITH mysql_native_password BY 'any'
GRANT SELECT ON seen.* TO 'two'@'127.0.0.2'
GRANT CREATE VIEW ON seen.* TO two
CREATE DEFINER = 'two'@'127.0.0.2' VIEW seen.allowed AS SELECT * FROM seen.secret
CREATE DEFINER = 'two'@'%' VIEW seen.denied AS SELECT * FROM seen.secret
SELECT * FROM seen.allowed
SELECT * FROM seen.denied
login two any
u> CREATE DEFINER = 'two'@'%' VIEW seen.own AS SELECT 1
u> CREATE DEFINER = 'two'@'127.0.0.2' VIEW seen.other AS SELECT 1
SELECT TABLE_NAME, DEFINER FROM information_schema.VIEWS WHERE TABLE_SCHEMA = 'seen' ORDER BY 1
DROP DATABASE seen
DROP USER two, 'two'@'127.0.0.2'

# Programs that lose their definer are pointed out.
CREATE DATABASE owned
CREATE USER owner
CREATE DEFINER = owner PROCEDURE owned.p() SELECT 1
RENAME USER owner TO 'owner'@'10.%'
SHOW WARNINGS
CALL owned.p()
CREATE DEFINER = 'owner'@'10.%' PROCEDURE owned.q() SELECT 1
DROP USER 'owner'@'10.%'
SHOW WARNINGS
DROP DATABASE owned

# A session keeps its active roles in its own programs.
CREATE DATABASE mine
CREATE TABLE mine.t (a INT)
CREATE ROLE reader
GRANT SELECT ON mine.t TO reader
CREATE USER fay IDENTIFIED WITH mysql_native_password BY 'f'
GRANT reader TO fay
GRANT EXECUTE ON mine.* TO fay
CREATE DEFINER = fay PROCEDURE mine.p() SELECT COUNT(*) n FROM mine.t
login fay f
u> CALL mine.p()
u> SET ROLE reader
u> SELECT CURRENT_ROLE()
u> CALL mine.p()
DROP DATABASE mine
DROP USER fay, reader

# RENAME USER frees the old host.
CREATE USER 'moved'@'10.1.%', 'moved'@'10.2.%'
RENAME USER 'moved'@'10.2.%' TO 'moved'@'10.3.%'
CREATE USER 'moved'@'10.2.%'
SELECT Host FROM mysql.user WHERE User = 'moved' ORDER BY Host
DROP USER 'moved'@'10.1.%', 'moved'@'10.2.%', 'moved'@'10.3.%'

# A user also chooses its default roles with ALTER USER.
CREATE ROLE chosen
CREATE USER gil IDENTIFIED WITH mysql_native_password BY 'g'
GRANT chosen TO gil
login gil g
u> ALTER USER gil DEFAULT ROLE chosen
login gil g
u> SELECT CURRENT_ROLE()
DROP USER gil, chosen
