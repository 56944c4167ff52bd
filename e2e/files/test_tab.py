"""The Files tab in Chromium."""

import os

from browser import Browser


def test_the_tab(s3, tmp_path):
    name, page = "<img src=x onerror=alert(1)> +é.html", b"<script>document.title = 'ran'</script>"
    (tmp_path / name).write_bytes(page)
    downloads = {"behavior": "allow", "downloadPath": str(tmp_path / "saved")}
    with Browser() as browser:
        browser.ask(
            "POST", "/goog/cdp/execute", {"cmd": "Page.setDownloadBehavior", "params": downloads}
        )
        browser.go(f"http://{os.environ['UNDERPIN_HTTP']}/#/files")
        browser.field("Name").type("site")
        browser.button("Create bucket").click()
        browser.sees("Capacity and repair")
        s3.put_object(Bucket="site", Key="a b/first")
        browser.find("site", "link text").click()
        browser.find("a b/", "link text").click()
        browser.sees("first")
        browser.field("Files").type(str(tmp_path / name))
        browser.button("Upload").click()
        browser.sees(name, "main table")
        assert s3.get_object(Bucket="site", Key=f"a b/{name}")["Body"].read() == page
        browser.button("Download").click()
        saved = browser.until("the download", lambda: list(tmp_path.glob("saved/*.html")))
        browser.until("its bytes", lambda: saved[0].read_bytes() == page)
        browser.button("Delete").click()
        browser.button("Yes", "//dialog").click()
        browser.until("the deletion", lambda: s3.list_objects_v2(Bucket="site")["KeyCount"] == 1)
        deleting_a_folder(browser, s3)
        assert browser.complaints() == [] and browser.js("return document.title") != "ran"


def deleting_a_folder(browser, s3):
    """The page shows the folder `a b/`, which has one object."""
    s3.put_object(Bucket="site", Key="a b/")
    browser.button("Refresh").click()
    own_row = "//tr[td='(this folder)']"
    browser.button("Delete", own_row).click()
    browser.sees("The folder is not empty", "#command-result")
    s3.delete_object(Bucket="site", Key="a b/first")
    browser.button("Delete", own_row).click()
    browser.button("Yes", "//dialog").click()
    browser.sees("There are no current objects here.", "main")
    assert "a b" not in browser.find("main h1").text
    assert s3.list_objects_v2(Bucket="site")["KeyCount"] == 0
