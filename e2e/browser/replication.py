"""The replication part of the SQL tab, on a cluster with a source, a replica and a changefeed.

replication.py http://127.0.0.1:7480 SOURCE_ADDRESS POSITION_OF_THE_REPLICA
"""

import sys

from browser import Browser
from page import BASE, visit

with Browser() as browser:
    browser.go(BASE)
    visit(browser, "sql?part=replication")
    browser.sees(sys.argv[2], "main table")
    browser.sees("read-only", "main table")
    browser.sees("changes (`<i>shop`.*)", "main table")
    row = browser.find('//main//tr[td[text()="→ replica"]]', "xpath")
    assert sys.argv[3] in row.text, row.text
    assert browser.complaints() == []
