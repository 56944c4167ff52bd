"""Counts a browser's visits in its session: Flask with Flask-Session.

    REDIS_URL=redis://127.0.0.1:16379 PORT=8000 python flask_app.py
"""

import os

from flask import Flask, session
from flask_session import Session
from redis import Redis, RedisError
from redis.backoff import ExponentialBackoff
from redis.retry import Retry

# Broken connections are tried again, and so are the errors of an election: TRYAGAIN, UNKNOWN, CLUSTERDOWN.
retry = Retry(ExponentialBackoff(cap=1, base=0.05), retries=15)
client = Redis.from_url(
    os.environ["REDIS_URL"], retry=retry, retry_on_error=[RedisError], lib_name=None, lib_version=None
)

app = Flask(__name__)
app.config.update(SESSION_TYPE="redis", SESSION_REDIS=client)
app.config.update(PERMANENT_SESSION_LIFETIME=3600)
Session(app)


@app.get("/")
def visit() -> str:
    session["visits"] = session.get("visits", 0) + 1
    return str(session["visits"])


@app.post("/logout")
def logout() -> str:
    session.clear()
    return "bye"


if __name__ == "__main__":
    app.run("127.0.0.1", int(os.environ["PORT"]))
