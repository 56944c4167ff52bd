"""MediaWiki from its installer on. UNDERPIN_MEDIAWIKI is a folder with its unpacked packages."""

import os
import socket
import subprocess
import time
from pathlib import Path

import pytest
import requests
from conftest import PORTS, rows

PASSWORD = "a long enough secret"
SETTINGS = """
$wgPingback = false;
$wgEnableEmail = false;
$wgJobRunRate = 0;
$wgShowExceptionDetails = true;
$wgCacheDirectory = false;
$wgDBerrorLog = '{log}';
"""


class Wiki:
    def __init__(self, folder):
        self.root = Path(os.environ["UNDERPIN_MEDIAWIKI"]) / "usr/share/mediawiki"
        self.settings, self.log = folder / "LocalSettings.php", folder / "database.log"
        self.environment = os.environ | {"MW_CONFIG_FILE": str(self.settings)}

    def run(self, script, *arguments, text=""):
        command = ["php", self.root / f"maintenance/{script}.php", *arguments]
        done = subprocess.run(
            command, input=text, env=self.environment, capture_output=True, text=True, check=False
        )
        assert done.returncode == 0, done.stdout + done.stderr


@pytest.fixture
def site(db, database, tmp_path):
    rows(db, "DROP USER IF EXISTS wiki")
    rows(db, "CREATE USER wiki IDENTIFIED BY 'secret'")
    rows(db, f"GRANT ALL PRIVILEGES ON {database}.* TO wiki")
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    wiki, url = Wiki(tmp_path), f"http://127.0.0.1:{port}"
    options = {"dbserver": f"127.0.0.1:{PORTS[0]}", "dbname": database, "dbuser": "wiki"}
    options |= {"dbpass": "secret", "server": url, "scriptpath": "", "pass": PASSWORD}
    options |= {"confpath": tmp_path}
    wiki.run("install", *(f"--{name}={value}" for name, value in options.items()), "Notes", "Admin")
    wiki.settings.write_text(wiki.settings.read_text() + SETTINGS.format(log=wiki.log))
    server = ["php", "-q", "-d", "max_execution_time=0", "-S", f"127.0.0.1:{port}", "-t", wiki.root]
    php = subprocess.Popen(server, env=wiki.environment)
    try:
        while php.poll() is None and socket.socket().connect_ex(("127.0.0.1", port)) != 0:
            time.sleep(0.05)
        yield wiki, url
    finally:
        php.kill()


def test_mediawiki(site, db):
    wiki, url = site
    browser = requests.Session()
    browser.trust_env = False

    def search(text, what="text"):
        query = {"action": "query", "list": "search", "srsearch": text, "srwhat": what}
        answer = browser.get(f"{url}/api.php", params=query | {"format": "json"}).json()
        assert "query" in answer, answer
        return sorted(page["title"] for page in answer["query"]["search"])

    wiki.run("edit", "Pears", text="Ripe pears keep in a cool cellar. 梨子")
    wiki.run("edit", "Plums", text="Ripe plums make a [[Pears|fine]] jam.")
    wiki.run("runJobs")
    assert search("ripe") == ["Pears", "Plums"]
    assert search("ripe jam") == search("plum*") == search("plums", "title") == ["Plums"]
    assert search('"cool cellar"') == search("梨子") == ["Pears"]
    page = browser.get(f"{url}/index.php", params={"search": "cellar", "fulltext": 1}).text
    assert "mw-search-result-heading" in page and "Pears" in page
    wiki.run("edit", "Pears", text="Pears are sold out.")
    wiki.run("runJobs")
    assert search("cellar") == []
    # These check the schema, and drop and add the FULLTEXT indexes.
    wiki.run("update", "--quick")
    wiki.run("rebuildtextindex")
    assert search("sold") == ["Pears"]
    assert rows(db, "CHECK TABLE searchindex")[0][3] == "OK"
    assert (wiki.log.read_text() if wiki.log.exists() else "") == ""
