"""Two PostgreSQL instances under Patroni, with Patroni's default timeouts."""

import json
import os
import secrets
import shutil
import subprocess
import sysconfig
import tempfile
from contextlib import ExitStack, suppress
from pathlib import Path

from elections import PinnedSystem, Writer, http, library_path
from system import check

# Patroni looks at ZooKeeper every ten seconds.
REACTION_TIME = 11


class Installation:
    """A copy of PostgreSQL and Patroni. PostgreSQL must not run as root, and another user may not reach the originals."""

    def __init__(self, packages: Path, root: Path) -> None:
        self.root = root
        shutil.copytree(packages, root, symlinks=True, dirs_exist_ok=True)
        shutil.copytree(sysconfig.get_path("purelib"), root / "python")
        root.chmod(0o755)
        self.bin = root / "usr/lib/postgresql/15/bin"
        self.password = secrets.token_hex()
        self.variables = [library_path(root), f"PYTHONPATH={root}/python:{root}/usr/lib/python3/dist-packages"]

    def patroni(self, home: Path, settings: dict[str, object]) -> list[str]:
        home.mkdir()
        # JSON is valid YAML.
        (home / "patroni.yml").write_text(json.dumps(settings))
        # Debian's psycopg2 is built for Debian's Python.
        command = ["env", f"--chdir={home}", *self.variables, "/usr/bin/python3", "-m", "patroni", "patroni.yml"]
        if os.geteuid() != 0:
            return command
        shutil.chown(home, "nobody")
        return ["setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups", "--reset-env", *command]


class Member:
    def __init__(self, system: PinnedSystem, installation: Installation, number: int) -> None:
        self.name = f"member{number}"
        self.installation = installation
        self.rest_port, self.sql_port = system.ports[2 * number : 2 * number + 2]
        home = installation.root / self.name
        rest, sql = f"127.0.0.1:{self.rest_port}", f"127.0.0.1:{self.sql_port}"
        users = {"superuser": "postgres", "replication": "standby"}
        settings: dict[str, object] = {
            "scope": "interop",
            "name": self.name,
            "zookeeper": {"hosts": [system.server]},
            "restapi": {"listen": rest, "connect_address": rest},
            "watchdog": {"mode": "off"},
            "bootstrap": {"dcs": {}, "initdb": ["no-sync", "no-locale"]},
            "postgresql": {
                "listen": sql,
                "connect_address": sql,
                "bin_dir": str(installation.bin),
                "data_dir": str(home / "data"),
                "pgpass": str(home / "pgpass"),
                "authentication": {
                    role: {"username": user, "password": installation.password} for role, user in users.items()
                },
                "pg_hba": [f"host {database} all 127.0.0.1/32 md5" for database in ("all", "replication")],
                "basebackup": {"checkpoint": "fast"},
                "parameters": {"unix_socket_directories": str(home)},
            },
        }
        self.process = system.start_daemon(self.name, installation.patroni(home, settings))

    def query(self, sql: str) -> str:
        url = f"postgresql://postgres@127.0.0.1:{self.sql_port}/postgres"
        command = ["env", *self.installation.variables, str(self.installation.bin / "psql"), "-XAtc", sql, url]
        done = subprocess.run(
            command, check=False, env={"PGPASSWORD": self.installation.password}, capture_output=True, text=True
        )
        if done.returncode != 0:
            raise OSError(done.stderr)
        return done.stdout.strip()

    def leads(self, standby: "Member") -> bool:
        members = json.loads(http(self.rest_port, "cluster"))["members"]
        states = {member["name"]: (member["role"], member["state"]) for member in members}
        expected = {self.name: ("leader", "running"), standby.name: ("replica", "streaming")}
        return states == expected and standby.query("SELECT pg_is_in_recovery()") == "t"


def exercise(system: PinnedSystem, first: Member, second: Member) -> None:
    system.eventually("one member leads and the other streams", lambda: first.leads(second) or second.leads(first))
    standby, primary = (first, second) if first.leads(second) else (second, first)
    # Patroni reports an error if the switchover takes longer than 20 seconds, but goes on with it.
    with suppress(OSError):
        http(standby.rest_port, "switchover", json.dumps({"leader": standby.name, "candidate": primary.name}))
    system.eventually("a switchover swaps the roles", lambda: primary.leads(standby))

    primary.query("CREATE TABLE rows (id int PRIMARY KEY)")
    writer = Writer(lambda row: primary.query(f"INSERT INTO rows VALUES ({row}) ON CONFLICT DO NOTHING"))

    def incidents() -> dict[str, int]:
        logs = first.process.log.read_text() + second.process.log.read_text()
        return {
            "suspended connections": logs.count("Zookeeper connection lost"),
            "lost sessions": logs.count("EXPIRED_SESSION"),
            "demotions": logs.count("Demoting self"),
            "failed writes": writer.failures,
        }

    system.survive_elections(REACTION_TIME, lambda: primary.leads(standby), incidents)
    writer.finish()
    count, expected = "SELECT count(*) FROM rows", str(writer.acknowledged)
    check("the primary has every acknowledged row", primary.query(count) == expected, primary.query(count))
    system.eventually("so has the standby", lambda: standby.query(count) == expected)


def main() -> None:
    system = PinnedSystem()
    with tempfile.TemporaryDirectory() as root, ExitStack() as running:
        installation = Installation(system.jars, Path(root))
        members = [Member(system, installation, number) for number in range(2)]
        # PostgreSQL leaves our process group, so only Patroni can stop it.
        for member in members:
            running.callback(member.process.end)
        exercise(system, *members)


if __name__ == "__main__":
    main()
