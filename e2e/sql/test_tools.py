"""phpMyAdmin, mysqld_exporter and pt-show-grants from Debian's packages."""

import html
import re
import shutil

import requests
from conftest import PORTS, rows
from debian import PHP, ROOT, free_port, install, run, serving

PAGES = """/ /server/databases /server/sql /server/status /server/status/processes
/server/status/queries /server/status/variables /server/status/monitor /server/status/advisor
/server/variables /server/collations /server/engines /server/engines/InnoDB /server/binlog
/server/plugins /server/privileges
/server/privileges&username=app&hostname=127.0.0.1 /server/privileges&adduser=1
/server/replication /server/export /server/import /user-password /navigation&ajax_request=1
/database/structure /database/search /database/qbe /database/export /database/operations
/database/routines /database/events /database/triggers /database/designer /database/data-dictionary
/server/privileges&checkprivsdb={database} /sql&table=t /table/structure&table=t
/table/relation&table=t /table/search&table=t /table/change&table=t /table/export&table=t
/table/operations&table=t /table/triggers&table=t /sql&table=v /table/structure&table=v
/server/privileges&checkprivsdb={database}&checkprivstable=t"""


def local_client():
    client = requests.Session()
    client.trust_env = False
    return client


def test_phpmyadmin(db, database, tmp_path):
    install(db, database)
    rows(db, "CREATE TABLE t (id INT PRIMARY KEY, name TEXT, up INT REFERENCES t (id))")
    rows(db, "CREATE VIEW v AS SELECT name FROM t")
    rows(db, "INSERT INTO t VALUES (1, 'Zoë', NULL)")
    rows(db, "DROP USER IF EXISTS made@localhost")
    site, port = tmp_path / "site", free_port()
    shutil.copytree(ROOT / "usr/share/phpmyadmin", site, symlinks=True)
    # The package names the places where it would be installed.
    places = site / "libraries/vendor_config.php"
    places.write_text(re.sub("/etc/phpmyadmin|/var/lib/phpmyadmin", str(site), places.read_text()))
    (site / "config.inc.php").write_text(
        "<?php $cfg['VersionCheck'] = false; $cfg['SendErrorReports'] = 'never';\n"
        f"$cfg['Servers'][1] = ['host' => '127.0.0.1', 'port' => {PORTS[0]}, 'user' => 'root',\n"
        "  'password' => '', 'auth_type' => 'config', 'AllowNoPassword' => true];\n"
    )
    browser, url = local_client(), f"http://127.0.0.1:{port}/index.php?route="

    def errors(page):
        text = html.unescape(page.text)
        found = re.findall(r"#\d{4} - [^<]*|(?:Warning|Notice|Error)</strong> in .{200}", text)
        return found if page.ok else [page.status_code, text[-300:]]

    def post(route, form):
        page = browser.post(url + route, {"token": token, "db": database, **form})
        assert not errors(page), route
        return page.text

    options = ["-q", "-d", f"session.save_path={tmp_path}", "-d", "opcache.enable_cli=1"]
    with serving(port, *PHP, *options, "-S", f"127.0.0.1:{port}", "-t", site):
        token = re.search(r'name="token" value="(\w+)"', browser.get(url + "/").text)[1]
        failed = {}
        for route in PAGES.format(database=database).split():
            is_inside = "table=" in route or route.startswith("/database")
            failed[route] = errors(browser.get(url + route + f"&db={database}" * is_inside))
        assert not any(failed.values()), {route: it for route, it in failed.items() if it}
        assert "Zoë" in browser.get(f"{url}/sql&db={database}&table=t").text
        assert "username=app" in browser.get(f"{url}/server/privileges").text
        post("/import", {"sql_query": "INSERT INTO t VALUES (2, 'Bob', 1)"})
        checked = post("/table/maintenance/checksum", {"selected_tbl[]": "t", "table": "t"})
        assert str(rows(db, "CHECKSUM TABLE t")[0][1]) in checked
        account = {"username": "made", "hostname": "localhost", "pma_pw": "a", "pma_pw2": "a"}
        account |= {"pred_username": "userdefined", "pred_hostname": "localhost", "db": ""}
        account |= {"pred_password": "userdefined"}
        account |= {"authentication_plugin": "caching_sha2_password"}
        account |= {"adduser_submit": "Go", "Select_priv": "Y", "Insert_priv": "N"}
        account |= {"ssl_type": "ANY"}
        post("/server/privileges", account | {"max_questions": 0, "max_user_connections": 0})
    made = "SELECT Host, Select_priv, Insert_priv, ssl_type FROM mysql.user WHERE User = 'made'"
    assert rows(db, made) == [("localhost", "Y", "N", "ANY")]
    rows(db, "DROP USER made@localhost")


def test_mysqld_exporter(db, tmp_path):
    rows(db, "CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY)")
    rows(db, "DROP USER IF EXISTS exporter")
    rows(db, "CREATE USER exporter IDENTIFIED BY 'secret' WITH MAX_USER_CONNECTIONS 3")
    rows(db, "GRANT PROCESS, REPLICATION CLIENT, REPLICATION SLAVE, SELECT ON *.* TO exporter")
    config, port = tmp_path / "my.cnf", free_port()
    config.write_text(
        f"[client]\nhost=127.0.0.1\nport={PORTS[0]}\nuser=exporter\npassword=secret\n"
    )
    collectors = "auto_increment.columns binlog_size info_schema.processlist info_schema.tables"
    options = [f"--collect.{name}" for name in [*collectors.split(), "mysql.user", "slave_hosts"]]
    options += [f"--config.my-cnf={config}", f"--web.listen-address=127.0.0.1:{port}"]

    def scrape():
        lines = local_client().get(f"http://127.0.0.1:{port}/metrics").text.splitlines()
        pairs = (line.rsplit(" ", 1) for line in lines if line.startswith("mysql"))
        return {name: float(value) for name, value in pairs}

    with serving(port, ROOT / "usr/bin/prometheus-mysqld-exporter", *options):
        before = scrape()
        rows(db, "INSERT INTO t VALUES (), (), ()")
        after = scrape()
    assert (after["mysql_up"], after["mysql_exporter_last_scrape_error"]) == (1, 0)
    risen = {name: after[name] - before[name] for name in before.keys() & after.keys()}
    risen = {name.removeprefix("mysql_global_status_"): rise for name, rise in risen.items()}
    assert risen['commands_total{command="insert"}'] == 1
    assert risen['innodb_row_ops_total{operation="inserted"}'] == 3
    assert risen["bytes_sent"] > risen["bytes_received"] > 0
    assert after["mysql_global_status_threads_running"] >= 1
    print(sum(name.startswith("mysql_global_status") for name in after), "status metrics")
    rows(db, "DROP USER exporter")


def test_pt_show_grants_prints_what_recreates_the_accounts(db, database):
    cleanup = "DROP USER IF EXISTS ann@'10.%', bob, clerk"
    for statement in [
        cleanup,
        "CREATE TABLE t (a INT)",
        "CREATE ROLE clerk",
        f"GRANT SELECT, UPDATE ON {database}.* TO clerk",
        "CREATE USER ann@'10.%' IDENTIFIED BY 'secret' REQUIRE SSL WITH MAX_USER_CONNECTIONS 4",
        "CREATE USER bob IDENTIFIED BY 'secret' ACCOUNT LOCK",
        "GRANT clerk TO ann@'10.%'",
        "GRANT INSERT ON t TO bob",
    ]:
        rows(db, statement)
    address = [f"h=127.0.0.1,P={PORTS[0]},u=root"]

    def show():
        return run("pt-show-grants", "--no-header", "--only", "ann,bob", *address)

    shown = show()
    assert f"GRANT SELECT, UPDATE ON `{database}`.* TO `clerk`@`%`;" in shown
    assert "GRANT `clerk`@`%` TO `ann`@`10.%`;" in shown
    assert "REQUIRE SSL" in shown
    assert "'root'@'%'" in run("pt-show-grants", *address)
    rows(db, cleanup)
    for statement in re.findall(r"(?m)^[A-Z].*;$", shown):
        rows(db, statement)
    assert show() == shown
    rows(db, cleanup)
