"""Uses the lab by keyboard: lab.py LAB-ADDRESS NODE-ADDRESS SCENE..."""

import sys

from browser import KEYS, Browser

ENTER, TAB = KEYS["enter"], KEYS["tab"]
END, HOME, LEFT, RIGHT = "\ue010", "\ue011", "\ue012", "\ue014"
SLIDER = "document.querySelector('.transport input[type=range]')"
MALFORMED = {
    "scene=nothing": 'there is no scene "nothing"',
    "scene=raft&seed=-1": "use a number from 0 to",
    "scene=raft&faults=5.kill.nobody": "names an unknown node",
    "scene=raft&faults=%": "is not one of TIME.kill.NODE",
    "scene=raft&step=last": 'the step is "last"',
    "scene=fence&fence=<b>maybe</b>": "<b>maybe</b>",
}


def step(browser: Browser) -> int:
    return int(browser.js(f"return {SLIDER}.value"))


def has(browser: Browser, selector: str) -> bool:
    return browser.js("return document.querySelector(arguments[0]) !== null", selector)


def shown(browser: Browser) -> list[str]:
    """The whole story of the run, and what the page says about the current step."""
    return browser.js(
        "return [...document.querySelectorAll('.story, .sentence, .checks, .faults, .lab table')]"
        ".map((element) => element.textContent)"
    )


def activate(browser: Browser, selector: str) -> None:
    """Presses Enter on a control, which must be one that the Tab key reaches."""
    focus = """const control = document.querySelector(arguments[0]);
               control.focus();
               return document.activeElement === control && control.tabIndex >= 0"""
    assert browser.js(focus, selector), f"{selector} does not take the focus"
    browser.press(ENTER)


def inflict(browser: Browser, verb: str, selector: str) -> None:
    """Adds a fault, and waits until the new run has it."""
    now = browser.js("return document.querySelector('.transport output').textContent")
    activate(browser, selector)
    browser.find(f".faults [aria-label*=' {verb} '][aria-label$=' at {now}']")


def step_and_rewind(browser: Browser) -> None:
    start = shown(browser)
    browser.press(RIGHT * 3 + LEFT)
    assert step(browser) == 2
    browser.press(END)
    assert step(browser) == int(browser.js(f"return {SLIDER}.max")) > 2
    assert shown(browser) != start
    browser.press(HOME)
    assert (step(browser), shown(browser)) == (0, start)


def break_things(browser: Browser) -> None:
    story = shown(browser)
    while not has(browser, ".in-flight button"):
        before = step(browser)
        browser.press(RIGHT)
        assert step(browser) > before, "no message is ever under way"
    inflict(browser, "drop", ".in-flight button")
    assert has(browser, ".stage .message.lost")
    inflict(browser, "cut", ".controls .cuts[aria-pressed=false]")
    assert has(browser, ".stage .link.cut")
    inflict(browser, "pause", ".controls [data-key=pause]")
    assert has(browser, ".stage .node.selected.paused")
    inflict(browser, "kill", ".controls [data-key=life]")
    assert has(browser, ".stage .node.selected.down")
    assert shown(browser) != story


def address_of_the_end(browser: Browser) -> str:
    """Goes to the last step, and returns the part of the address that describes it."""
    browser.press(END)
    suffix = f"&step={step(browser)}"
    browser.until(suffix, lambda: browser.js("return location.hash").endswith(suffix))
    return browser.js("return location.hash")


def play(browser: Browser) -> None:
    browser.press(" ")
    browser.until("progress", lambda: step(browser) > 0)
    browser.press(HOME)
    assert step(browser) == 0 and has(browser, "[aria-label='Play (Space)']")


def assert_clean(browser: Browser, *origins: str) -> None:
    assert (errors := browser.complaints()) == [], errors
    allowed = ("data:", *(f"{origin}/" for origin in origins))
    foreign = [url for url in browser.requests() if not url.startswith(allowed)]
    assert foreign == [], foreign


def main(lab: str, node: str, *scenes: str) -> None:
    with Browser(1400, 1000) as browser:
        browser.go(f"{lab}/#/lab?scene={scenes[-1]}")
        browser.find(".player")
        play(browser)
        browser.press(TAB)
        assert has(browser, ".lab nav a:focus")
        for scene in scenes:
            print("scene", scene, file=sys.stderr)
            link = f".lab nav a[href='#/lab?scene={scene}']"
            activate(browser, link)
            browser.find(f"{link}[aria-current]")
            browser.find(".player")
            step_and_rewind(browser)
            break_things(browser)
            fragment, run = address_of_the_end(browser), shown(browser)
            browser.ask("POST", "/refresh", {})
            browser.find(".player")
            assert shown(browser) == run, fragment
            assert_clean(browser, lab)

        # The tab of a node's web page, where another process computes the last run again.
        browser.go(f"{node}/{fragment}")
        browser.find(".player")
        assert shown(browser) == run, fragment
        activate(browser, "nav a[href='#/lab']")
        browser.sees("Raft", ".lab h1")
        step_and_rewind(browser)
        break_things(browser)
        assert_clean(browser, node)

        for origin in (lab, node):
            for query, message in MALFORMED.items():
                browser.go(f"{origin}/#/lab?{query}")
                browser.sees(message, ".lab [role=alert]")
        # Chromium logs every refused request, but there must be nothing else.
        errors = [error for error in browser.complaints() if "status of 400" not in error]
        assert errors == [], errors


if __name__ == "__main__":
    main(*sys.argv[1:])
