"""What ClickHouse, embedded in Python, does with running servers.

Prints one line per check, `ok` or `FAILED`, and leaves counting to its caller.

usage: clickhouse_checks.py FOLDER CONNECT_STRING
"""

import os
import re
import shutil
import sys
import tempfile
from pathlib import Path

CONFIGURATION = """<clickhouse>
<logger><level>trace</level><console>1</console></logger>
<keeper_map_path_prefix>/clickhouse/maps</keeper_map_path_prefix>
{tls}<zookeeper>{nodes}<session_timeout_ms>10000</session_timeout_ms></zookeeper>
</clickhouse>
"""
TLS_CONFIGURATION = """<openSSL><client><caConfig>{}/authority.pem</caConfig></client></openSSL>
"""
# The directory of the certificates, if ClickHouse uses TLS.
TLS = os.environ.get("INTEROP_TLS")
NOT_OFFERED = ["LIST_WITH_OPTIONS"]


def check(what: str, is_so: bool, said: object = "") -> None:
    print(f"ok {what}" if is_so else f"FAILED {what}: {said}", flush=True)


def ask(wish: str) -> str:
    """Has a server killed or started, or finds the leader."""
    print(f"ask {wish}", flush=True)
    return sys.stdin.readline().strip()


class Log:
    """What the library writes to the standard streams of this process."""

    def __init__(self) -> None:
        self.file = tempfile.TemporaryFile()
        self.own = os.dup(1)
        sys.stdout = os.fdopen(self.own, "w")
        os.dup2(self.file.fileno(), 1)
        os.dup2(self.file.fileno(), 2)

    def text(self) -> str:
        end = self.file.seek(0, os.SEEK_END)
        return os.pread(self.file.fileno(), end, 0).decode(errors="replace")


def main() -> None:
    folder, servers = Path(sys.argv[1]), sys.argv[2].split(",")
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    node = "<node><host>{}</host><port>{}</port><secure>{}</secure></node>"
    nodes = "".join(node.format(*server.split(":"), 1 if TLS else 0) for server in servers)
    tls = TLS_CONFIGURATION.format(TLS) if TLS else ""
    (folder / "config.xml").write_text(CONFIGURATION.format(nodes=nodes, tls=tls))
    os.chdir(folder)  # the library reads the config.xml that lies there
    log = Log()
    import chdb

    clickhouse = chdb.connect(f"{folder}/data?verbose&log-level=trace")

    def query(text: str) -> str:
        try:
            return str(clickhouse.query(text, "TSV")).strip()
        except Exception as error:  # whatever it is, the check that wanted the answer shows it
            return f"error: {error}"

    said = query("CREATE TABLE map (k String, v String) ENGINE = KeeperMap('/map') PRIMARY KEY k")
    check("a table that lies in ZooKeeper is created", said == "", said)
    flags = dict(re.findall(r"Keeper feature flag (\w+): (\w+)", log.text()))
    missing = sorted(flag for flag, state in flags.items() if state != "enabled")
    check(f"{len(flags)} features are known, all but {NOT_OFFERED} offered", flags != {} and missing == NOT_OFFERED, flags)
    check("the longest request is announced", "Server advertised max_request_size = 67108864" in log.text())

    for statement in (
        "INSERT INTO map SELECT toString(number), 'x' FROM numbers(1000)",
        "ALTER TABLE map UPDATE v = 'y' WHERE k = '3'",
        "ALTER TABLE map DELETE WHERE k = '2'",
    ):
        said = query(statement)
        check(statement.split(" SELECT")[0], said == "", said)
    said = query("SELECT count(), countIf(v = 'y') FROM map")
    check("all rows are read", said == "999\t1", said)
    said = query("SELECT v FROM map WHERE k IN ('3', '4') ORDER BY k")
    check("rows are read by their keys", said == "y\nx", said)

    leader = ask("leader")
    ask(f"kill {leader}")
    said = query("INSERT INTO map VALUES ('late', 'z')")
    check("a row is written after the leader was killed", said == "", said)
    said = query("SELECT count() FROM map")
    check("and no other is lost", said == "1000", said)
    ask(f"start {leader}")
    said = query("SELECT generateSerialID('series'), generateSerialID('series')")
    check("serial numbers are given out", "error" not in said, said)
    said = query("TRUNCATE TABLE map") + query("SELECT count() FROM map")
    check("the table is emptied", said == "0", said)
    said = query("DROP TABLE map SYNC")
    check("and dropped", said == "", said)

    said = query("CREATE TABLE r (k Int64) ENGINE = ReplicatedMergeTree('/clickhouse/tables/r', 'one') ORDER BY k")
    check("a replicated table is registered", said == "", said)
    said = query("DROP TABLE r SYNC")
    check("and leaves ZooKeeper", said == "", said)
    clickhouse.close()


if __name__ == "__main__":
    main()
