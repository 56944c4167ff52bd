"""Celery in Sentinel mode. Each job prints a line. The environment is that of with_redis_py.py.

    python with_celery.py                  adds jobs
    celery --app with_celery worker        does them
"""

import os
import ssl
import sys
import time

from celery import Celery

nodes = os.environ["UNDERPIN_NODES"].split(",")
app = Celery("with_celery", broker=";".join(f"sentinel://{node}/1" for node in nodes))
timeouts = {"socket_timeout": 2, "socket_connect_timeout": 2}
tls = {}
if ca := os.environ.get("UNDERPIN_CA"):
    app.conf.broker_use_ssl = {"ssl_ca_certs": ca, "ssl_cert_reqs": ssl.CERT_REQUIRED}
    tls = {"ssl": True, "ssl_ca_certs": ca}
app.conf.broker_transport_options = {
    "master_name": "mymaster",
    "sentinel_kwargs": timeouts | tls,
    **timeouts,
}
app.conf.broker_connection_retry_on_startup = True
app.conf.worker_redirect_stdouts = False


@app.task(name="job")
def job():
    print("done", flush=True)


if __name__ == "__main__":
    while True:
        try:
            job.delay()
        except Exception as error:  # Whatever it is, the next job is wanted.
            print(repr(error), file=sys.stderr, flush=True)
        time.sleep(0.1)
