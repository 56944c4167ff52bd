# Each privilege gives only what it says.
CREATE DATABASE narrow
CREATE TABLE narrow.t (a INT)
CREATE USER flusher IDENTIFIED BY 'p', setter IDENTIFIED BY 'p', definer IDENTIFIED BY 'p', watcher IDENTIFIED BY 'p'
GRANT RELOAD ON *.* TO flusher
GRANT SYSTEM_VARIABLES_ADMIN, XA_RECOVER_ADMIN, CONNECTION_ADMIN ON *.* TO setter
GRANT SET_ANY_DEFINER ON *.* TO definer
GRANT CREATE VIEW, SELECT ON narrow.* TO definer, flusher
GRANT REPLICATION CLIENT ON *.* TO watcher
SHOW GRANTS FOR flusher
SHOW GRANTS FOR setter
SELECT user, Reload_priv, Super_priv, Process_priv, Repl_client_priv FROM mysql.user WHERE user IN ('flusher', 'watcher') ORDER BY 1
login flusher p
u> FLUSH PRIVILEGES
u> FLUSH TABLES WITH READ LOCK
u> UNLOCK TABLES
u> SET GLOBAL read_only = 0
u> SET sql_log_bin = 0
u> STOP REPLICA
u> SHOW GRANTS FOR setter
u> CREATE DEFINER = setter VIEW narrow.v AS SELECT a FROM narrow.t
u> CREATE VIEW narrow.v AS SELECT a FROM narrow.t
u> CREATE TABLE narrow.u (a INT)
login setter p
u> SET GLOBAL read_only = 0
u> FLUSH TABLES
u> STOP REPLICA
login definer p
u> CREATE DEFINER = flusher VIEW narrow.w AS SELECT a FROM narrow.t
u> SET GLOBAL read_only = 0
login watcher p
u> SELECT COUNT(*) FROM information_schema.processlist WHERE user = 'root'
GRANT RELOAD ON narrow.* TO watcher
GRANT PROCESS ON narrow.t TO watcher
GRANT ALL ON narrow.* TO watcher
REVOKE DROP ON narrow.* FROM watcher
SHOW GRANTS FOR watcher
GRANT SELECT ON `%`.* TO setter
SHOW GRANTS FOR setter
REVOKE SELECT ON `%`.* FROM setter
CREATE DATABASE `narrow%`
CREATE TABLE `narrow%`.t (a INT)
GRANT SELECT ON `narrow\%`.* TO setter
SHOW GRANTS FOR setter
login setter p
u> SELECT * FROM `narrow%`.t
u> SELECT * FROM narrow.t
DROP DATABASE narrow
DROP DATABASE `narrow%`
DROP USER flusher, setter, definer, watcher
