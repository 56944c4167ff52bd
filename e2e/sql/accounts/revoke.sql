# A REVOKE checks all its accounts first, and can tolerate missing grants and accounts.
CREATE USER holder
CREATE ROLE given, withheld
GRANT SELECT, INSERT, DELETE ON revoked.* TO holder
GRANT given TO holder
REVOKE UPDATE ON revoked.* FROM holder
REVOKE IF EXISTS UPDATE ON revoked.* FROM holder
SHOW WARNINGS
REVOKE IF EXISTS INSERT, UPDATE ON revoked.* FROM holder
REVOKE IF EXISTS SELECT ON revoked.* FROM nobody
REVOKE SELECT ON revoked.* FROM holder, nobody
REVOKE SELECT ON revoked.* FROM holder, withheld
SHOW GRANTS FOR holder
REVOKE SELECT ON revoked.* FROM nobody, holder IGNORE UNKNOWN USER
SHOW WARNINGS
REVOKE IF EXISTS withheld FROM holder
REVOKE IF EXISTS nothing FROM holder
SHOW WARNINGS
REVOKE nothing FROM holder
REVOKE IF EXISTS given FROM nobody
REVOKE IF EXISTS given FROM nobody, holder IGNORE UNKNOWN USER
SHOW GRANTS FOR holder
REVOKE IF EXISTS ALL PRIVILEGES, GRANT OPTION FROM holder, nobody IGNORE UNKNOWN USER
SHOW GRANTS FOR holder
DROP USER holder
DROP ROLE given, withheld
