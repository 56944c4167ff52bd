"""An idle producer must not delay the planned stop of its node, whose process is the argument."""

import os
import select
import signal
import sys

from common import PATIENCE, create, message, producer, run


def idle_producer():
    create("idle", "normal")
    client, node = producer("idle"), os.pidfd_open(int(sys.argv[1]))
    client.send(message("idle", "only"))
    signal.pidfd_send_signal(node, signal.SIGTERM)
    ended, _, _ = select.select([node], [], [], PATIENCE)
    assert ended, "the node still waits for its client"


run([idle_producer])
