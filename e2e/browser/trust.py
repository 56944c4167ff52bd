"""The page does not mislead, and neither changes nor hides data.

    trust.py http://127.0.0.1:7480 [STEP...]

It needs a new cluster of three with all listeners. UNDERPIN_PIDS has the processes of the nodes,
and UNDERPIN_PAGES their HTTP addresses. The last step kills the first node.
"""

import sys

import trust_data
import trust_places
import trust_truth
from browser import Browser
from page import BASE
from views import resize

ALL = [*trust_data.ALL, *trust_places.ALL, *trust_truth.ALL]

for step in [it for it in ALL if it.__name__ in sys.argv[2:] or len(sys.argv) == 2]:
    with Browser(flags=["--enable-features=BackForwardCache"]) as browser:
        resize(browser, 1366, 768)
        browser.go(BASE)
        step(browser)
        errors = [it for it in browser.complaints() if "Failed to load resource" not in it]
        assert errors == [], errors
    print(step.__name__, "done", flush=True)
