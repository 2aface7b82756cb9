"""Checks of the wheel that `cargo xtask package` makes, with its fixture for pytest."""

import multiprocessing

from kazoo.client import KazooClient
from vivarium_server import Ensemble


def test_a_fixture_starts_a_server(zookeeper: Ensemble) -> None:
    zk = KazooClient(hosts=zookeeper.hosts)
    zk.start()
    zk.create("/greeting", b"hello")
    zookeeper.kill(1)
    zookeeper.restart(1)
    assert zk.retry(zk.get, "/greeting")[0] == b"hello"
    zk.stop()


def test_an_ensemble_outlives_its_leader() -> None:
    with Ensemble(servers=3) as ensemble:
        leader = ensemble.leader()
        assert leader is not None
        ensemble.kill(leader)
        ensemble.wait_until_serving()
        assert ensemble.leader() not in (None, leader)


def test_servers_come_back_one_by_one_after_all_were_killed() -> None:
    with Ensemble(servers=3) as ensemble:
        for server in (1, 2, 3):
            ensemble.kill(server)
        ensemble.restart(1)
        assert ensemble.leader() is None
        ensemble.restart(2)
        assert ensemble.leader() in (1, 2)


def test_an_ensemble_ends_before_a_process_that_the_test_has_forked() -> None:
    fork = multiprocessing.get_context("fork")
    may_end = fork.Event()
    with Ensemble():
        forked = fork.Process(target=may_end.wait)
        forked.start()
    assert forked.is_alive()
    may_end.set()
    forked.join()
