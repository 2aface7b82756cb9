"""A Flink job in high-availability mode. By default Flink takes any disconnect for lost leadership, and restarts its jobs."""

import json
import re

from elections import PinnedSystem, http
from system import Process, check

JOB_MANAGER = "org.apache.flink.runtime.entrypoint.StandaloneSessionClusterEntrypoint"
TASK_MANAGER = "org.apache.flink.runtime.taskexecutor.TaskManagerRunner"
# Flink's start scripts, which Maven does not have, would calculate these.
MEMORY_MIB = {
    128: ["framework.heap.size", "task.heap.size", "jvm-metaspace.size"],
    64: ["framework.off-heap.size", "jvm-overhead.min", "jvm-overhead.max"],
    16: ["network.min", "network.max", "managed.size"],
    0: ["task.off-heap.size"],
}


class Flink(PinnedSystem):
    def __init__(self) -> None:
        super().__init__()
        self.rest_port = self.ports[0]
        settings = {
            "high-availability.type": "zookeeper",
            "high-availability.zookeeper.quorum": self.server,
            "high-availability.storageDir": (self.work / "recovery").as_uri(),
            "execution.checkpointing.dir": (self.work / "checkpoints").as_uri(),
            "rest.port": self.rest_port,
            "taskmanager.cpu.cores": 1,
            # For busy machines. These apply between Flink's own processes, not towards ZooKeeper.
            **dict.fromkeys(["pekko.ask.timeout", "pekko.lookup.timeout"], "120 s"),
            **dict.fromkeys(["rest.address", "rest.bind-address", "jobmanager.rpc.address"], "127.0.0.1"),
            **dict.fromkeys(["jobmanager.bind-host", "taskmanager.host", "taskmanager.bind-host"], "127.0.0.1"),
            **{f"taskmanager.memory.{key}": f"{size}m" for size, keys in MEMORY_MIB.items() for key in keys},
        }
        (self.work / "config.yaml").write_text(json.dumps(settings))
        self.classes = self.work / "classes"
        source = self.here / "FlinkJob.java"
        said = self.run(["javac", "-proc:none", "-cp", f"{self.jars}/*", "-d", str(self.classes), str(source)])
        check("the job compiles", (self.classes / "FlinkJob.class").exists(), said)
        self.job_manager = self.start_daemon("job-manager", self.command(JOB_MANAGER, "--configDir", str(self.work)))
        self.task_manager = self.start_daemon("task-manager", self.command(TASK_MANAGER, "--configDir", str(self.work)))

    def command(self, *main: str) -> list[str]:
        options = [f"--add-opens=java.base/java.{package}=ALL-UNNAMED" for package in ("lang", "util")]
        options += [f"-Djava.io.tmpdir={self.work}", "-Dpekko.remote.classic.startup-timeout=120s"]
        return self.java("256m", options, [self.classes], list(main))

    def logged(self, pattern: str) -> list[str]:
        return re.findall(pattern, self.job_manager.log.read_text() + self.task_manager.log.read_text())

    def checkpoints(self) -> int:
        return len(self.logged("Completed checkpoint"))

    def is_healthy(self) -> bool:
        """Whether the job runs and has completed a checkpoint since it last started."""
        states = [job["status"] for job in json.loads(http(self.rest_port, "jobs"))["jobs"]]
        events = re.findall("Completed checkpoint|to RUNNING", self.job_manager.log.read_text())
        return states == ["RUNNING"] and events[-1:] == ["Completed checkpoint"]

    def incidents(self) -> dict[str, int]:
        return {
            "job restarts": len(self.logged(r"Job sequence \S+ switched from state \w+ to RUNNING")),
            "lost leadership": len(self.logged("DefaultDispatcherRunner was revoked")),
            "suspended connections": len(self.logged("State change: SUSPENDED")),
        }


def main() -> None:
    flink = Flink()
    flink.eventually(
        "the task manager finds the leader", lambda: bool(json.loads(http(flink.rest_port, "overview"))["taskmanagers"])
    )
    Process(flink.work / "client.log", flink.command("FlinkJob", str(flink.rest_port)))
    flink.eventually("the job takes checkpoints", flink.is_healthy)
    flink.survive_elections(5, flink.is_healthy, flink.incidents)
    before = flink.checkpoints()
    flink.eventually("the job still takes checkpoints", lambda: flink.checkpoints() > before)
    starts = flink.logged(r"the sequence starts")
    check("the job never lost its position", len(starts) == 1, len(starts))


if __name__ == "__main__":
    main()
