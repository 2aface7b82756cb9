"""One of three programs that share a lock, an election, a queue and a group: this one uses kazoo.

The others are `crates/vivarium-client/examples/shared_recipes.rs`, which starts this one and judges what all did, and
`curator/Shared.java`.

usage: kazoo_partner.py HOST:PORT,... SECONDS
"""

import sys
import time

from kazoo.client import KazooClient
from kazoo.exceptions import (
    BadVersionError,
    ConnectionLoss,
    KazooException,
    NodeExistsError,
    NoNodeError,
)
from kazoo.recipe.lock import Lock

NAME = "kazoo"


class SharedLock(Lock):
    """Curator counts nodes with names of its own only, so locks shared with it have such names."""

    _NODE_NAME = "-lock-"
    _EXCLUDE_NAMES = ["-lock-"]


def write_alone(zk: KazooClient, path: str, word: str) -> None:
    """Writes what it has read before, and notes if anybody else has written in the meantime."""
    version = zk.retry(zk.get, path)[1].version
    try:
        zk.retry(zk.set, path, word.encode(), version)
    except BadVersionError:
        # A repeated write finds the version of the first.
        other = zk.retry(zk.get, path)[0].decode()
        if other != word:
            zk.retry(zk.create, "/shared/broken/", f"{path}: {word}, {other}".encode(), sequence=True)


def create(zk: KazooClient, path: str, data: bytes = b"") -> None:
    """A repeated creation may find the node of the first."""
    try:
        zk.retry(zk.create, path, data)
    except NodeExistsError:
        pass


class Worker:
    """Puts items into the queue, and takes items from it."""

    def __init__(self, zk: KazooClient) -> None:
        self.zk = zk
        self.queue = zk.LockingQueue("/shared/queue")
        self.items = 0

    def put(self) -> None:
        item = f"{NAME}-{self.items}".encode()
        while True:
            try:
                self.queue.put(item)
                break
            except ConnectionLoss:
                # The queue may have the item twice now.
                continue
        self.items += 1

    def take(self) -> None:
        try:
            item = self.queue.get(timeout=0.05)
            if item is not None:
                create(self.zk, f"/shared/done/{item.decode()}")
                self.queue.consume()
        except NoNodeError:
            # The acknowledgement of before was done, and its answer lost.
            self.queue.processing_element = None
        except KazooException:
            # kazoo holds an item until its session ends if an answer is lost at the wrong moment.
            pass


def share_semaphores(zk: KazooClient) -> None:
    """Reads the size that vivarium-client has stored, and stores one for it to read."""
    for path in ["/shared/pool", "/shared/kazoo-pool"]:
        with zk.Semaphore(path, NAME, max_leases=2):
            pass
    try:
        zk.Semaphore("/shared/pool", NAME, max_leases=3).acquire()
    except ValueError:
        return
    sys.exit("kazoo accepts another size than vivarium-client has stored")


def main() -> None:
    hosts, seconds = sys.argv[1], float(sys.argv[2])
    patience = {"max_tries": -1, "delay": 0.05, "max_delay": 0.5}
    zk = KazooClient(hosts=hosts, timeout=10, command_retry=patience, connection_retry=patience)
    zk.start()
    share_semaphores(zk)
    counter = zk.Counter("/shared/text")
    for _ in range(20):
        counter += 1
    party = zk.Party("/shared/group", NAME)
    party.join()
    election = zk.Election("/shared/election", NAME)
    election.lock = SharedLock(zk, "/shared/election", NAME)
    worker = Worker(zk)
    turns = 0
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        word = f"{NAME}-{turns}"
        with SharedLock(zk, "/shared/lock", NAME):
            write_alone(zk, "/shared/locked", word)
        # With kazoo's own names the lock is shared with vivarium-client alone.
        with zk.Lock("/shared/kazoo-lock", NAME):
            write_alone(zk, "/shared/kazoo-locked", word)
        election.run(write_alone, zk, "/shared/led", word)
        turns += 1
        worker.put()
        worker.take()
    create(zk, f"/shared/told/{NAME}", f"{turns} {worker.items}".encode())
    # The others look at the group until somebody says that it is over.
    while not zk.retry(zk.exists, "/shared/over"):
        time.sleep(0.05)
    zk.stop()
    zk.close()


main()
