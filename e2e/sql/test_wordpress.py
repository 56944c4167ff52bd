"""WordPress from its installer on. UNDERPIN_WORDPRESS is a folder with its unpacked packages."""

import os
import re
import shutil
import socket
import subprocess
import time
from pathlib import Path

import pytest
import requests
from conftest import PORTS, rows

CONFIG = """<?php
define('DB_NAME', '{database}');
define('DB_USER', 'blog');
define('DB_PASSWORD', 'secret');
define('DB_HOST', '127.0.0.1:{port}');
define('DB_CHARSET', 'utf8mb4');
define('WP_HTTP_BLOCK_EXTERNAL', true);
define('DISABLE_WP_CRON', true);
$table_prefix = 'wp_';
// The site sends no request and no mail.
$GLOBALS['wp_filter']['pre_http_request'][10][] = [
    'function' => fn() => new WP_Error('offline', 'offline'), 'accepted_args' => 0];
function wp_mail() {{ return true; }}
require_once ABSPATH . 'wp-settings.php';
"""


@pytest.fixture
def site(db, database, tmp_path):
    rows(db, "DROP USER IF EXISTS blog")
    rows(db, "CREATE USER blog IDENTIFIED BY 'secret'")
    rows(db, f"GRANT ALL PRIVILEGES ON {database}.* TO blog")
    root, log = tmp_path / "site", tmp_path / "php.log"
    packaged = Path(os.environ["UNDERPIN_WORDPRESS"]) / "usr/share/wordpress"
    shutil.copytree(packaged, root, symlinks=True)
    (root / "wp-config.php").write_text(CONFIG.format(database=database, port=PORTS[0]))
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    options = ["-d", f"error_log={log}", "-d", "log_errors=1", "-d", "max_execution_time=0"]
    php = subprocess.Popen(["php", "-q", *options, "-S", f"127.0.0.1:{port}", "-t", root])
    try:
        while php.poll() is None and socket.socket().connect_ex(("127.0.0.1", port)) != 0:
            time.sleep(0.05)
        yield f"http://127.0.0.1:{port}", log
    finally:
        php.kill()


def test_wordpress(site):
    url, log = site
    browser = requests.Session()
    browser.trust_env = False
    form = {"weblog_title": "Notes", "user_name": "admin", "admin_email": "admin@example.com"}
    form |= {"admin_password": "secret", "admin_password2": "secret", "pw_weak": "on"}
    assert "Success!" in browser.post(f"{url}/wp-admin/install.php?step=2", form).text
    browser.get(f"{url}/wp-login.php")
    assert (
        "Dashboard" in browser.post(f"{url}/wp-login.php", {"log": "admin", "pwd": "secret"}).text
    )
    nonce = browser.get(f"{url}/wp-admin/admin-ajax.php?action=rest-nonce").text

    def api(method, route, body=None):
        headers = {"X-WP-Nonce": nonce}
        answer = browser.request(
            method, f"{url}/?rest_route=/wp/v2{route}", json=body, headers=headers
        )
        assert answer.ok, answer.text
        return answer.json()

    tag = api("POST", "/tags", {"name": "fruit"})["id"]
    body = {"title": "Pears", "content": "Ripe 🍐", "status": "publish", "tags": [tag]}
    post = api("POST", "/posts", body)["id"]
    api("POST", f"/posts/{post}", {"content": "Very ripe 🍐"})
    api("POST", "/comments", {"post": post, "content": "Juicy"})
    page = browser.get(f"{url}/?p={post}").text
    assert "Very ripe 🍐" in page and "Juicy" in page
    assert [found["id"] for found in api("GET", "/posts&search=RIPE")] == [post]
    for query in ("", "s=ripe", "tag=fruit", "author=1", "feed=rss2", f"m={time.strftime('%Y')}"):
        assert "Pears" in browser.get(f"{url}/?{query}").text, query
    assert "Pears" in browser.get(f"{url}/wp-admin/edit.php").text
    assert "Juicy" in browser.get(f"{url}/wp-admin/edit-comments.php").text
    assert "Very ripe" in browser.get(f"{url}/wp-admin/export.php?download=true").text
    for name in ("users", "upload", "edit-tags", "options-general", "site-health", "upgrade"):
        assert browser.get(f"{url}/wp-admin/{name}.php").ok, name
    assert api("DELETE", f"/posts/{post}&force=true")["deleted"]
    assert re.findall("WordPress database error.*", log.read_text() if log.exists() else "") == []
