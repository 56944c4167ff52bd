"""Chromium logs in over HTTP/2 at an HTTP/1.1 site that needs two cookies.

cookies_behind_proxy.py SERVER_PORT BALANCER_PORT
"""

import sys
import threading
from http.cookies import SimpleCookie
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from browser import Browser


class Site(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        # Like most frameworks, this reads only the first Cookie line.
        cookies = SimpleCookie(self.headers.get("Cookie", ""))
        self.send_response(200)
        self.send_header("Content-Type", "text/plain")
        if self.path == "/login":
            self.send_header("Set-Cookie", "session=1")
            self.send_header("Set-Cookie", "csrf=2")
        self.end_headers()
        self.wfile.write(f"{self.path} got [{' '.join(sorted(cookies))}]".encode())


def main(server_port: str, balancer_port: str) -> None:
    with ThreadingHTTPServer(("127.0.0.1", int(server_port)), Site) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        with Browser(flags=["--ignore-certificate-errors"]) as browser:
            browser.go(f"https://localhost:{balancer_port}/login")
            browser.sees("/login got []")
            browser.go(f"https://localhost:{balancer_port}/account")
            browser.sees("/account got [csrf session]")
            protocol = "return performance.getEntriesByType('navigation')[0].nextHopProtocol"
            assert browser.js(protocol) == "h2"
        server.shutdown()


if __name__ == "__main__":
    main(*sys.argv[1:])
