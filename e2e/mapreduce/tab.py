"""The Jobs tab in Chromium. Job 1 has failed, and job 2 waits for a worker."""

import sys

from browser import Browser

with Browser() as browser:
    browser.go(f"http://{sys.argv[1]}/#/jobs")
    browser.find("job 1", "link text").click()
    browser.sees("exited with code 3")
    browser.sees("<img src=x>", "main table")
    assert browser.js("return document.querySelectorAll('main img').length") == 0
    # The setup, the failed map task and the cleanup.
    assert browser.js("return document.querySelectorAll('.job-track > div').length") == 3

    browser.find("All jobs", "link text").click()
    browser.find("job 2", "link text").click()
    browser.sees("running (map)")
    browser.js("document.querySelector('.view').focus()")
    browser.button("Cancel").click()
    browser.button("Yes", "//dialog").click()
    browser.sees("cancelled (cleanup)")
    assert browser.complaints() == []
