"""ZooKeeper servers for tests, from one native program.

>>> from vivarium_server import Ensemble
>>> with Ensemble(servers=3) as ensemble:
...     print(ensemble.hosts)  # for any ZooKeeper client
...     ensemble.kill(ensemble.leader())

pytest finds the fixture ``zookeeper``, an ensemble of one server for each test.
"""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path
from types import TracebackType

__all__ = ["Ensemble", "program"]


def program() -> str:
    """The path of the program ``vivarium``: the one of this package, unless the variable VIVARIUM names another."""
    return os.environ.get("VIVARIUM") or str(Path(__file__).with_name("vivarium"))


class Ensemble:
    """Servers on free ports of 127.0.0.1, with their data in a temporary directory.

    They serve from the start, and end with :meth:`close`, with the ``with`` block, or with this process. Servers are
    numbered from 1.
    """

    hosts: str
    """The addresses of all servers, as clients take them."""

    def __init__(self, servers: int = 1) -> None:
        self._process = subprocess.Popen(
            [program(), "--quiet", "testbed", "--servers", str(servers)],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )
        self._servers = servers
        self._killed: set[int] = set()
        self._paused: set[int] = set()
        self._cut_off: set[int] = set()
        self.hosts = self._answer().removeprefix("connect string: ")

    def kill(self, server: int) -> None:
        """Ends a server like a killed process."""
        self._ask(f"kill {server}")
        self._killed.add(server)

    def restart(self, server: int) -> None:
        """Starts a server again on its data, and waits until it serves.

        While no majority of the servers runs and is reachable, nobody can serve, and this returns at once.
        """
        self._ask(f"restart {server}")
        for faulty in (self._killed, self._paused, self._cut_off):
            faulty.discard(server)
        if 2 * len(self._killed | self._paused | self._cut_off) < self._servers:
            self.wait_until_serving()

    def pause(self, server: int) -> None:
        """Lets a server hang: connections stay open, and requests get no answer."""
        self._ask(f"pause {server}")
        self._paused.add(server)

    def resume(self, server: int) -> None:
        """Lets a paused server go on."""
        self._ask(f"resume {server}")
        self._paused.discard(server)

    def cut_off(self, server: int) -> None:
        """Cuts a server off from the others. Clients still reach it."""
        self._ask(f"cut-off {server}")
        self._cut_off.add(server)

    def heal(self) -> None:
        """Lets servers that were cut off reach the others again."""
        self._ask("heal")
        self._cut_off.clear()

    def wait_until_serving(self) -> None:
        """Waits until all reachable servers serve clients under one leader. Fails without a majority."""
        self._ask("serving")

    def leader(self) -> int | None:
        """The number of the server that leads."""
        leader = self._ask("leader")
        return None if leader == "none" else int(leader)

    def close(self) -> None:
        """Ends the servers and removes their data."""
        # A process that the test has forked holds the input of the servers open, so the end of the input may not come.
        self._process.terminate()
        self._process.communicate()

    def __enter__(self) -> Ensemble:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self.close()

    def _ask(self, command: str) -> str:
        assert self._process.stdin is not None
        self._process.stdin.write(command + "\n")
        self._process.stdin.flush()
        return self._answer()

    def _answer(self) -> str:
        assert self._process.stdout is not None
        answer = self._process.stdout.readline().strip()
        if not answer:
            raise RuntimeError(f"the servers ended with code {self._process.wait()}")
        if answer.startswith("error: "):
            raise RuntimeError(answer.removeprefix("error: "))
        return answer


def _run() -> None:
    """The command ``vivarium``."""
    os.execv(program(), ["vivarium", *sys.argv[1:]])
