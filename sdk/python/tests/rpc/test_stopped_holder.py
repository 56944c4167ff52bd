"""Two processes guard a counter with a lock, and one of them is stopped past its lease."""

import os
import signal
import subprocess
import sys

import underpin

UPDATES = 25


def work(endpoints, name, stops):
    """Makes its updates, and prints how many attempts the cluster refused."""
    client, done, refused = underpin.Client(endpoints, timeout=120), 0, 0
    while done < UPDATES:
        lock = client.lock(name, lease=1 if stops else 600)
        lock.acquire()
        value = int(client.get(name) or 0)
        if stops and done == 5:
            stops = False
            os.kill(os.getpid(), signal.SIGSTOP)
        try:
            client.put(name, str(value + 1), guard=lock)
            done += 1
        except underpin.LeaseLost:
            refused += 1
        lock.release()
    print(refused)


def test_no_update_is_lost(client, endpoints, name):
    def start(*options):
        command = [sys.executable, __file__, endpoints, name, *options]
        return subprocess.Popen(command, stdout=subprocess.PIPE)

    workers = [start("stops")]
    try:
        assert os.WIFSTOPPED(os.waitpid(workers[0].pid, os.WUNTRACED)[1])
        # The second process can proceed only when the first one's lease has ended.
        with client.watch(name) as changes:
            workers.append(start())
            changes.next(120)
        workers[0].send_signal(signal.SIGCONT)
        refused = [int(worker.communicate(timeout=300)[0]) for worker in workers]
    finally:
        for worker in workers:
            worker.kill()
    assert refused[0] >= 1
    assert int(client.get(name)) == 2 * UPDATES


if __name__ == "__main__":
    work(sys.argv[1], sys.argv[2], "stops" in sys.argv)
