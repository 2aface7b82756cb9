"""Kills ZooKeeper leaders under a system whose own server survives. The system must not notice."""

import threading
import time
import urllib.error
import urllib.request
from collections.abc import Callable
from pathlib import Path

from system import Process, System, check, wait

ELECTIONS = 3


class PinnedSystem(System):
    """A system that knows only `server`, which follows whenever a leader is killed."""

    def __init__(self) -> None:
        super().__init__()
        self.daemons: list[Process] = []
        # The lowest id loses every tie, so this server seldom wins an election.
        self.server = self.zookeeper.split(",")[0]
        self.make_server_follow()

    def start_daemon(self, name: str, command: list[str]) -> Process:
        self.daemons.append(Process(self.work / f"{name}.log", command))
        return self.daemons[-1]

    def eventually(self, what: str, condition: Callable[[], bool]) -> None:
        """Waits for a condition, which may raise OSError while the system is not up."""

        def holds() -> bool:
            for daemon in self.daemons:
                if daemon.child.poll() is not None:
                    check(what, False, f"a process has exited; see {daemon.log}")
                    raise SystemExit(1)
            try:
                return condition()
            except OSError:
                return False

        wait(what, 300, holds)

    def make_server_follow(self) -> bool:
        """Returns whether that took a restart."""
        restarted = False
        while self.ask("leader") == self.server:
            self.replace_leader(down_for=2)
            restarted = True
        return restarted

    def replace_leader(self, down_for: float) -> None:
        leader = self.kill_leader()
        time.sleep(down_for)
        self.ask(f"start {leader}")

    def survive_elections(
        self, reaction_time: float, is_healthy: Callable[[], bool], incidents: Callable[[], dict[str, int]]
    ) -> None:
        """`incidents` returns running totals, which show any harm within `reaction_time` seconds."""
        for number in range(1, ELECTIONS + 1):
            if self.make_server_follow():
                time.sleep(reaction_time)
                self.eventually("the system recovers from a restart of its own server", is_healthy)
            before = incidents()
            self.replace_leader(down_for=reaction_time)
            self.eventually(f"election {number}: the system works", is_healthy)
            for name, total in incidents().items():
                check(f"election {number}: no {name}", total == before[name], total - before[name])


class Writer(threading.Thread):
    """Calls `write` with 1, 2, 3 and so on. After an OSError it tries the same number again."""

    def __init__(self, write: Callable[[int], object]) -> None:
        super().__init__(daemon=True)
        self.write = write
        self.acknowledged = 0
        self.failures = 0
        self.stopping = threading.Event()
        self.start()

    def run(self) -> None:
        while not self.stopping.is_set():
            self.write_next()
            time.sleep(0.1)

    def write_next(self) -> None:
        while True:
            try:
                self.write(self.acknowledged + 1)
            except OSError:
                self.failures += 1
                time.sleep(0.2)
            else:
                self.acknowledged += 1
                return

    def finish(self) -> None:
        goal = self.acknowledged + 5
        wait("writes are still acknowledged", 120, lambda: self.acknowledged >= goal)
        self.stopping.set()
        self.join()


def library_path(root: Path) -> str:
    """The assignment, for `env`, that finds the libraries of Debian packages unpacked in `root`."""
    return "LD_LIBRARY_PATH=" + ":".join(map(str, root.glob("**/lib/*-linux-gnu")))


def http(port: int, path: str, body: str | None = None) -> str:
    """Raises OSError, with the reply, unless the request succeeds."""
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    try:
        with opener.open(f"http://127.0.0.1:{port}/{path}", body.encode() if body else None, timeout=120) as reply:
            return str(reply.read().decode())
    except urllib.error.HTTPError as error:
        raise OSError(f"{error}: {error.read().decode()}") from error
