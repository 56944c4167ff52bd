"""Logging in to the web page of a cluster with a password.

    login.py http://127.0.0.1:7480 PASSWORD
"""

import sys

from browser import KEYS, Browser
from page import BASE, fill, visit


def enter(browser, user, password):
    fill(browser, {"User": user, "Password": password + KEYS["enter"]})


def run(browser, command, answer):
    visit(browser, "console")
    browser.field("Command").type(command + KEYS["enter"])
    browser.sees(answer, "#answers")


with Browser() as browser:
    browser.go(BASE)
    enter(browser, "", "wrong")
    browser.sees("not accepted", "main")
    enter(browser, "", sys.argv[2])
    browser.sees("Log out default", "header")
    assert sys.argv[2] not in browser.js("return JSON.stringify({ ...sessionStorage })")
    run(browser, "MSET app:1 hers other:1 hidden", "OK")
    visit(browser, "users")
    fill(browser, {"Name": "zoë", "Password": "a:€", "Rules": "~app:* +@read -underpin.status" + KEYS["enter"]})
    browser.sees("zoë", "main table")
    browser.button("Log out default", "//header").click()

    enter(browser, "zoë", "a:€")
    browser.sees("underpin user set 'zoë' '+acl|users'", "main")
    visit(browser, "")
    browser.sees("+underpin.status", "main")
    visit(browser, "keys?match=app:*")
    browser.find(".list a").click()
    browser.field("Value").write("x")
    browser.sees("--user 'zoë' --askpass", "#command-text")
    browser.button("Save").click()
    browser.sees("NOPERM", "#command-result")
    run(browser, "GET app:1", "hers")
    run(browser, "GET other:1", "NOPERM")
    browser.button("Log out zoë", "//header").click()
    browser.find("#login")
    assert browser.js("return sessionStorage.length") == 0

    enter(browser, "default", sys.argv[2])
    browser.sees("Log out default", "header")
    visit(browser, "users")
    browser.sees("zoë\tkey\tother:1", "main")
    assert (errors := [said for said in browser.complaints() if "status of 40" not in said]) == [], errors
