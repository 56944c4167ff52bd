"""Chromium without a window, steered through chromedriver (the W3C's WebDriver) with nothing but Python."""

import base64
import json
import os
import socket
import subprocess
import time
import urllib.error
import urllib.request

ELEMENT = "element-6066-11e4-a52e-4f735466cecf"
KEYS = {"enter": "\ue007", "tab": "\ue004", "down": "\ue015", "escape": "\ue00c"}


class Element:
    def __init__(self, browser, look):
        self.browser, self.look, self.name = browser, look, look()

    def _do(self, verb, **given):
        try:
            return self.browser.ask("POST", f"/element/{self.name}/{verb}", given)
        except RuntimeError as error:
            if "stale element" not in str(error):
                raise
        # The page was drawn again just now; a hand would come later.
        self.name = self.browser.until("the same element again", self.look)
        return self._do(verb, **given)

    def click(self):
        self._do("click")

    def type(self, text):
        self._do("value", text=text)

    def write(self, text):
        """Replaces what a field holds."""
        self._do("clear")
        self.type(text)

    @property
    def text(self):
        return self.browser.ask("GET", f"/element/{self.name}/text")


class Browser:
    def __init__(self, width=1200, height=800, dark=False, flags=()):
        with socket.socket() as free:
            free.bind(("127.0.0.1", 0))
            port = free.getsockname()[1]
        self.driver = subprocess.Popen(["chromedriver", f"--port={port}"], stdout=subprocess.DEVNULL)
        self.base = f"http://127.0.0.1:{port}"
        self.await_driver()
        words = [
            "--headless=new", "--disable-gpu", "--disable-dev-shm-usage", "--no-first-run",
            "--disable-background-networking", "--disable-component-update", "--disable-sync",
            # Whatever would be loaded from elsewhere is not found, and told.
            "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE localhost",
            f"--window-size={width},{height}",
        ]
        if os.getuid() == 0:
            words.append("--no-sandbox")
        if dark:
            words.append("--blink-settings=preferredColorScheme=0")
        words += flags
        options = {"args": words, "perfLoggingPrefs": {"enableNetwork": True, "enablePage": False}}
        wanted = {"goog:chromeOptions": options, "goog:loggingPrefs": {"browser": "ALL", "performance": "ALL"}}
        made = self._call("POST", "/session", {"capabilities": {"alwaysMatch": wanted}})
        self.base += f"/session/{made['sessionId']}"

    def await_driver(self):
        for _ in range(500):
            try:
                return self._call("GET", "/status")
            except OSError:
                time.sleep(0.02)
        raise AssertionError("chromedriver does not answer")

    def _call(self, method, path, body=None):
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(self.base + path, data, {"Content-Type": "application/json"}, method=method)
        try:
            with urllib.request.urlopen(request, timeout=60) as answer:
                return json.load(answer)["value"]
        except urllib.error.HTTPError as error:
            raise RuntimeError(json.load(error)["value"]["message"].split("\n")[0]) from None

    def ask(self, method, path, body=None):
        return self._call(method, path, body)

    def go(self, address):
        self.ask("POST", "/url", {"url": address})

    def js(self, script, *given):
        return self.ask("POST", "/execute/sync", {"script": script, "args": list(given)})

    def find(self, how, using="css selector"):
        """The first element that a selector finds, once there is one."""
        look = lambda: self.ask("POST", "/element", {"using": using, "value": how})[ELEMENT]
        return self.until(f"{how}", lambda: Element(self, look))

    def button(self, name, within="//main"):
        return self.find(f'({within}//button[normalize-space()="{name}" and not(@hidden)])[1]', "xpath")

    def field(self, label, within="//main"):
        """The field that a label names."""
        path = f'({within}//label[starts-with(normalize-space(text()), "{label}")]//*[self::input or self::textarea or self::select])[1]'
        return self.find(path, "xpath")

    def until(self, what, look, seconds=30):
        """Waits until `look` finds something."""
        started, why = time.monotonic(), "nothing"
        while time.monotonic() - started < seconds:
            try:
                if found := look():
                    return found
            except RuntimeError as error:
                why = error
            time.sleep(0.03)
        page = self.js("return document.body.innerText")
        raise AssertionError(f"no {what} within {seconds} s ({why}); the page says:\n{page}")

    def sees(self, text, within="body"):
        """Waits until the page says this."""
        self.until(f"text {text!r}", lambda: text in self.js("return document.querySelector(arguments[0])?.innerText ?? ''", within))

    def press(self, keys):
        """Presses keys, for whatever has the focus."""
        actions = [{"type": kind, "value": key} for key in keys for kind in ["keyDown", "keyUp"]]
        self.ask("POST", "/actions", {"actions": [{"type": "key", "id": "keyboard", "actions": actions}]})

    def emulate(self, what, **how):
        """One of the commands of Chromium's domain Emulation."""
        self.ask("POST", "/goog/cdp/execute", {"cmd": f"Emulation.{what}", "params": how})

    def screenshot(self, path):
        with open(path, "wb") as file:
            file.write(base64.b64decode(self.ask("GET", "/screenshot")))

    def complaints(self):
        """What the console said since this was last asked."""
        return [entry["message"] for entry in self.ask("POST", "/se/log", {"type": "browser"})]

    def requests(self):
        """The addresses that were asked since this was last called."""
        events = (json.loads(entry["message"])["message"] for entry in self.ask("POST", "/se/log", {"type": "performance"}))
        return [event["params"]["request"]["url"] for event in events if event["method"] == "Network.requestWillBeSent"]

    def __enter__(self):
        return self

    def __exit__(self, *_):
        try:
            self._call("DELETE", "")
        finally:
            self.driver.terminate()
            self.driver.wait()
