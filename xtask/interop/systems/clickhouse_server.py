"""Two ClickHouse replicas of one table. ClickHouse never resumes a session, so any disconnect makes a replica read-only."""

from elections import PinnedSystem, Writer, http, library_path
from system import check


def xml(settings: dict[str, object]) -> str:
    return "".join(
        f"<{tag}>{xml(value) if isinstance(value, dict) else value}</{tag}>" for tag, value in settings.items()
    )


class Replica:
    def __init__(self, system: PinnedSystem, number: int) -> None:
        self.number = number
        self.port, tcp_port, interserver_port = system.ports[3 * number : 3 * number + 3]
        home = system.work / f"replica{number}"
        home.mkdir()
        host, port = system.server.split(":")
        user = {"password": "", "networks": {"ip": "127.0.0.1"}, "profile": "default", "quota": "default"}
        settings = {
            "zookeeper": {"node": {"host": host, "port": port}},
            "listen_host": "127.0.0.1",
            "http_port": self.port,
            "tcp_port": tcp_port,
            "interserver_http_host": "127.0.0.1",
            "interserver_http_port": interserver_port,
            "path": f"{home}/",
            "logger": {"level": "information", "console": 1},
            "timezone": "UTC",
            "mark_cache_size": 1 << 26,
            "users": {"default": user},
            "profiles": {"default": {"background_pool_size": 4}},
            "quotas": {"default": ""},
        }
        config = home / "config.xml"
        config.write_text(xml({"yandex": settings}))
        server = system.jars / "usr/sbin/clickhouse-server"
        system.start_daemon(home.name, ["env", library_path(system.jars), str(server), f"--config-file={config}"])

    def query(self, sql: str) -> str:
        return http(self.port, "", sql).strip()

    def create_table(self) -> None:
        engine = f"ReplicatedMergeTree('/rows', '{self.number}')"
        self.query(f"CREATE TABLE rows (origin UInt8, id UInt32) ENGINE = {engine} ORDER BY id")

    def insert(self, row: int) -> None:
        self.query(f"INSERT INTO rows VALUES ({self.number}, {row})")

    def ids_from(self, origin: int) -> list[int]:
        return [int(row) for row in self.query(f"SELECT id FROM rows WHERE origin = {origin} ORDER BY id").split()]

    def is_healthy(self) -> bool:
        return self.query("SELECT active_replicas, is_readonly OR is_session_expired FROM system.replicas") == "2\t0"

    def sessions(self) -> int:
        return int(self.query("SELECT value FROM system.events WHERE event = 'ZooKeeperInit'"))


def main() -> None:
    system = PinnedSystem()
    replicas = [Replica(system, number) for number in range(2)]
    system.eventually("both replicas are up", lambda: all(replica.query("SELECT 1") for replica in replicas))
    for replica in replicas:
        replica.create_table()

    def is_healthy() -> bool:
        return all(replica.is_healthy() for replica in replicas)

    system.eventually("both replicas are active", is_healthy)
    writers = [Writer(replica.insert) for replica in replicas]

    def incidents() -> dict[str, int]:
        return {
            "failed inserts": sum(writer.failures for writer in writers),
            "lost sessions": sum(replica.sessions() for replica in replicas),
        }

    system.survive_elections(5, is_healthy, incidents)
    for writer in writers:
        writer.finish()
    expected = [list(range(1, writer.acknowledged + 1)) for writer in writers]
    system.eventually(
        "both replicas have each acknowledged row once",
        lambda: all([replica.ids_from(0), replica.ids_from(1)] == expected for replica in replicas),
    )
    replicas[0].insert(writers[0].acknowledged)
    check("a repeated insert is dropped", replicas[0].ids_from(0) == expected[0], replicas[0].ids_from(0))


if __name__ == "__main__":
    main()
