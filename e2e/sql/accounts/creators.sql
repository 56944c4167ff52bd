# The creator of a routine gets EXECUTE and ALTER ROUTINE on it, unless it has both, and can lose them.
# MySQL ran with log_bin_trust_function_creators, without which a function needs SUPER.
CREATE DATABASE made
CREATE USER maker IDENTIFIED BY 'secret'
GRANT CREATE ROUTINE ON made.* TO maker
login maker secret
u> CREATE PROCEDURE made.p() SELECT 1
u> CREATE PROCEDURE made.q() SQL SECURITY INVOKER SELECT 2
u> CREATE FUNCTION made.f() RETURNS INT NO SQL RETURN 3
SELECT Routine_name, Routine_type, Proc_priv FROM mysql.procs_priv WHERE Db = 'made' ORDER BY 1
REVOKE EXECUTE ON PROCEDURE made.p FROM maker
REVOKE EXECUTE ON PROCEDURE made.p FROM maker
REVOKE ALTER ROUTINE ON FUNCTION made.f FROM maker
SELECT Routine_name, Routine_type, Proc_priv FROM mysql.procs_priv WHERE Db = 'made' ORDER BY 1
login maker secret
u> CALL made.p()
CALL made.p()
u> ALTER PROCEDURE made.p COMMENT 'mine'
u> CALL made.q()
u> SELECT made.f()
u> DROP FUNCTION made.f
REVOKE ALL ON PROCEDURE made.p FROM maker
REVOKE ALL ON FUNCTION made.f FROM maker
SHOW GRANTS FOR maker
REVOKE CREATE ROUTINE ON made.* FROM maker
login maker secret
u> DROP PROCEDURE made.p
u> USE made
u> CALL q()
REVOKE ALL PRIVILEGES, GRANT OPTION FROM maker
SHOW GRANTS FOR maker
login maker secret
u> CALL made.q()
u> DROP PROCEDURE made.q
GRANT CREATE ROUTINE ON made.* TO maker
login maker secret
u> CREATE PROCEDURE made.s() SELECT 6
REVOKE EXECUTE ON PROCEDURE made.s FROM maker
u> DROP PROCEDURE made.s
CREATE PROCEDURE made.s() SELECT 7
u> DROP PROCEDURE made.s
GRANT ALL ON made.* TO maker
login maker secret
u> CREATE PROCEDURE made.r() SELECT 4
u> CALL made.r()
REVOKE ALL ON made.* FROM maker
SHOW GRANTS FOR maker
login maker secret
u> CALL made.r()
u> DROP PROCEDURE made.r
# The privileges on a routine end with it, but not with its database.
GRANT EXECUTE ON PROCEDURE made.q TO maker
GRANT EXECUTE ON PROCEDURE made.r TO maker
DROP PROCEDURE made.q
CREATE PROCEDURE made.q() SELECT 5
login maker secret
u> CALL made.q()
u> CALL made.r()
DROP DATABASE made
SHOW GRANTS FOR maker
DROP USER maker
# They do not pass from a renamed account to another of its name.
CREATE DATABASE made
CREATE USER maker IDENTIFIED BY 'secret'
GRANT CREATE ROUTINE ON made.* TO maker
login maker secret
u> CREATE PROCEDURE made.p() SQL SECURITY INVOKER SELECT 1
RENAME USER maker TO 'maker'@'10.1.%'
CREATE USER maker IDENTIFIED BY 'secret'
SHOW GRANTS FOR maker
login maker secret
u> DROP PROCEDURE made.p
DROP DATABASE made
DROP USER maker, 'maker'@'10.1.%'
