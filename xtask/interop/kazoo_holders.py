"""Lock holders and their rivals, with kazoo. xtask/workbench/src/interop/suites/locks/holders.rs describes the input and output."""

import logging
import sys
import threading
import time

from kazoo.client import KazooClient, KazooState

RIVAL_TIMEOUT_SECONDS = 40
RETRY = {"max_tries": -1, "max_delay": 1}
EVENTS = {KazooState.CONNECTED: "holding", KazooState.SUSPENDED: "suspended", KazooState.LOST: "expired"}
OUTPUT = threading.Lock()


def report(path: str, event: str) -> None:
    millis = time.monotonic_ns() // 1_000_000
    with OUTPUT:
        print(path, event, millis, flush=True)


def connect(servers: str, timeout: int) -> KazooClient:
    client = KazooClient(servers, timeout=timeout, connection_retry=RETRY, command_retry=RETRY)
    client.start(60)
    return client


def contend(path: str, timeout: str, holder_server: str, rival_servers: str) -> None:
    rival = connect(rival_servers, RIVAL_TIMEOUT_SECONDS)
    holder = connect(holder_server, int(timeout))
    expired = threading.Event()

    def on_state(state: str) -> None:
        if not expired.is_set():
            report(path, EVENTS[state])
        if state == KazooState.LOST:
            expired.set()

    holder.Lock(path).acquire()
    holder.add_listener(on_state)
    report(path, "holding")
    rival.retry(rival.Lock(path).acquire)
    report(path, "taken")
    expired.wait()
    for client in holder, rival:
        client.stop()
        client.close()


if __name__ == "__main__":
    logging.getLogger("kazoo").setLevel(logging.CRITICAL)
    for line in sys.stdin:
        threading.Thread(target=contend, args=line.split(), daemon=True).start()
