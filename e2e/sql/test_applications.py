"""Roundcube, PowerDNS and Bacula from Debian's packages: their schemas, and some real work."""

import shutil
from contextlib import ExitStack
from pathlib import Path
from string import Template

import requests
from conftest import PORTS, rows
from debian import PHP, ROOT, free_port, install, run, serving

FILES = Path(__file__).parent / "applications"


def test_roundcube(db, database, tmp_path):
    install(db, database)
    site = tmp_path / "site"
    shutil.copytree(ROOT / "usr/share/roundcube", site, symlinks=True)
    (site / "config").mkdir()
    shutil.copy(ROOT / "etc/roundcube/defaults.inc.php", site / "config")
    (site / "config/config.inc.php").write_text(
        f"<?php $config['db_dsnw'] = 'mysql://app:secret@127.0.0.1:{PORTS[0]}/{database}';\n"
        f"$config['log_dir'] = $config['temp_dir'] = '{tmp_path}';\n"
    )
    output = run(*PHP, FILES / "roundcube.php", site)
    assert output.endswith("done\n"), output
    assert "DB Error" not in "".join(log.read_text() for log in tmp_path.glob("*.log")) + output


def test_powerdns(db, database, tmp_path):
    install(db, database, "usr/share/pdns-backend-mysql/schema/schema.mysql.sql")
    port, web = free_port(), free_port()
    (tmp_path / "pdns.conf").write_text(
        f"""module-dir={next(ROOT.glob("usr/lib/*/pdns"))}
        launch=gmysql
        gmysql-host=127.0.0.1
        gmysql-port={PORTS[0]}
        gmysql-dbname={database}
        gmysql-user=app
        gmysql-password=secret
        gmysql-dnssec=yes
        local-address=127.0.0.1:{port}
        socket-dir={tmp_path}
        security-poll-suffix=
        zone-cache-refresh-interval=0
        api=yes
        api-key=key
        webserver-port={web}
        """
    )
    config = f"--config-dir={tmp_path}"
    for command in [
        "create-zone example.test ns.example.test",
        "add-record example.test ns A 192.0.2.1",
        "add-record example.test *.users A 192.0.2.2",
        "secure-zone example.test",
        "rectify-zone example.test",
        "increase-serial example.test",
        "generate-tsig-key transfer hmac-sha256",
        "check-all-zones",
    ]:
        run(ROOT / "usr/bin/pdnsutil", config, *command.split())

    def dig(*question):
        return run("dig", "@127.0.0.1", "-p", port, "+timeout=60", *question)

    def api(method, path, body=None):
        client = requests.Session()
        client.trust_env = False
        url = f"http://127.0.0.1:{web}/api/v1/servers/localhost/{path}"
        answer = client.request(method, url, json=body, headers={"X-API-Key": "key"})
        assert answer.ok, answer.text
        return answer.text

    with serving(web, ROOT / "usr/sbin/pdns_server", config, "--disable-syslog"):
        assert dig("+short", "ann.users.example.test") == "192.0.2.2\n"
        assert "NSEC\tns.example.test." in dig("+dnssec", "missing.example.test")
        record = {"name": "www.example.test.", "type": "A", "ttl": 60, "changetype": "REPLACE"}
        record["records"] = [{"content": "192.0.2.3"}]
        record["comments"] = [{"content": "the site", "account": "ann"}]
        api("PATCH", "zones/example.test.", {"rrsets": [record]})
        assert dig("+short", "www.example.test") == "192.0.2.3\n"
        assert "the site" in api("GET", "search-data?q=*site*")
        assert "192.0.2.3" in dig("example.test", "AXFR")
        api("DELETE", "zones/example.test.")
    assert rows(db, "SELECT COUNT(*) FROM records") == [(0,)]


def test_bacula(db, database, tmp_path):
    install(db, database, "usr/share/dbconfig-common/data/bacula-director-mysql/install/mysql")
    ports = {name: free_port() for name in ["dir", "sd", "fd"]}
    text = Template((FILES / "bacula.conf").read_text())
    text = text.substitute(ports, home=tmp_path, database=database, port=PORTS[0])
    for part in text.split("#### ")[1:]:
        name, settings = part.split("\n", 1)
        (tmp_path / f"{name}.conf").write_text(settings)
    files = tmp_path / "files"
    (files / "sub").mkdir(parents=True)
    for number in range(50):
        (files / "sub" / f"it's ü {number}").write_text(str(number))

    def console(*commands):
        script = "\n".join([*commands, "wait", "quit\n"])
        output = run(ROOT / "usr/sbin/bconsole", "-c", tmp_path / "console.conf", stdin=script)
        assert "ERR=" not in output, output
        return output

    def contents(folder):
        return {path.name: path.read_text() for path in (folder / "sub").iterdir()}

    with ExitStack() as stack:
        for name, port in ports.items():
            program = ROOT / f"usr/sbin/bacula-{name}"
            stack.enter_context(serving(port, program, "-f", "-c", tmp_path / f"{name}.conf"))
        console("run job=backup yes")
        (files / "sub" / "it's ü 1").unlink()
        (files / "sub" / "new").write_text("new")
        console("run job=backup yes")
        console("restore client=fd fileset=F current select all done yes")
        log = (tmp_path / "log").read_text()
        assert rows(db, "SELECT JobStatus FROM Job") == [(b"T",)] * 3, log
        assert contents(tmp_path / "restored" / files.relative_to("/")) == contents(files)
        assert "sub/new" in console("list files jobid=2", "list jobtotals", "llist volumes")
        assert f"\t{files.parts[1]}/" in console(".bvfs_update", ".bvfs_lsdirs jobid=1,2 path=/")
        assert "new" in console(f'.bvfs_lsfiles jobid=1,2 path="{files}/sub/"').split()
        console("prune jobs client=fd yes", "prune files client=fd yes", "update stats")
        console("purge volume=volume-0001 yes")
        assert rows(db, "SELECT COUNT(*) FROM File") == [(0,)]
    assert "ERR=" not in (tmp_path / "log").read_text()
