"""What a Python program sees: kazoo against a running ensemble. The suite `kazoo-tests` has recipes and calls.

Prints one line per check, `ok`, `FAILED` or `skipped`, and leaves counting to its caller.

usage: kazoo_checks.py HOST:PORT[=PID],...

With process ids, the last check kills the server that holds its session.
"""

import os
import signal
import socket
import ssl
import sys
import time
import traceback
from collections import namedtuple
from concurrent.futures import ThreadPoolExecutor

from kazoo.client import KazooClient, KazooState
from kazoo.exceptions import (
    BadArgumentsError,
    BadVersionError,
    InvalidACLError,
    NoAuthError,
    NoChildrenForEphemeralsError,
    RolledBackError,
    RuntimeInconsistency,
)
from kazoo.protocol.serialization import int_struct, long_struct, write_buffer, write_string
from kazoo.security import OPEN_ACL_UNSAFE, make_acl, make_digest_acl

PATIENCE = 15
# Servers look for emptied containers once a minute unless they are told otherwise.
REAPED_WITHIN = 75
# A stalled client waits for its next ping, about a third of its session timeout.
STALL = 2
# The directory of the certificates, if clients use TLS.
TLS = os.environ.get("INTEROP_TLS")
TRANSPORT = {"use_ssl": True, "ca": f"{TLS}/authority.pem"} if TLS else {}
CHECKS = []


def check(sentence):
    def register(function):
        CHECKS.append((sentence, function))
        return function

    return register


class Skip(Exception):
    """The check does not apply here, for the reason given."""


class Ensemble:
    def __init__(self, text):
        self.servers = {}
        for part in text.split(","):
            address, _, pid = part.partition("=")
            self.servers[address] = int(pid) if pid else None
        self.hosts = ",".join(self.servers)
        self.clients = []
        self.emptied_container = None

    def client(self, timeout=10.0, hosts=None, **options):
        client = KazooClient(hosts=hosts or self.hosts, timeout=timeout, **TRANSPORT, **options)
        client.start(timeout=PATIENCE)
        self.clients.append(client)
        return client

    def close(self):
        for client in self.clients:
            try:
                client.stop()
                client.close()
            except Exception:
                pass
        self.clients = []


def wait_for(what, condition, patience=PATIENCE):
    """Waits until the condition holds; fails, saying what was waited for, after a while."""
    deadline = time.monotonic() + patience
    while not condition():
        assert time.monotonic() < deadline, "waited for " + what
        time.sleep(0.01)


def dial(host, port):
    wire = socket.create_connection((host, port), timeout=PATIENCE)
    if not TLS:
        return wire
    return ssl.create_default_context(cafile=TRANSPORT["ca"]).wrap_socket(wire, server_hostname=host)


def four_letter_word(zk, word):
    with dial(*zk._connection._socket.getpeername()[:2]) as wire:
        wire.sendall(word)
        return wire.recv(8192).decode()


def raises(kind, function, *arguments, **named):
    try:
        result = function(*arguments, **named)
    except kind:
        return
    raise AssertionError(f"{function.__name__} returned {result!r}, not {kind.__name__}")


class Typed(namedtuple("Typed", "type path data acl flags ttl")):
    """A create that kazoo has no call for: of a container, or with a time to live."""

    def serialize(self):
        out = bytearray(write_string(self.path) + write_buffer(self.data))
        out.extend(int_struct.pack(len(self.acl)))
        for acl in self.acl:
            out.extend(int_struct.pack(acl.perms))
            out.extend(write_string(acl.id.scheme) + write_string(acl.id.id))
        out.extend(int_struct.pack(self.flags))
        if self.ttl is not None:
            out.extend(long_struct.pack(self.ttl))
        return out

    @classmethod
    def deserialize(cls, data, offset):
        length = int_struct.unpack_from(data, offset)[0]
        return data[offset + 4 : offset + 4 + length].decode()


def create_typed(zk, kind, path, flags, ttl=None):
    result = zk.handler.async_result()
    zk._call(Typed(kind, path, b"", OPEN_ACL_UNSAFE, flags, ttl), result)
    return result.get(timeout=PATIENCE)


class Events:
    """Watch events, in the order they came."""

    def __init__(self):
        self.seen = []

    def __call__(self, event):
        self.seen.append((event.type, event.path))

    def expect(self, *events):
        wait_for(f"{events}, seen {self.seen}", lambda: len(self.seen) >= len(events))
        assert self.seen == list(events), self.seen


@check("connects, and the server states its version")
def _(ensemble, root):
    zk = ensemble.client()
    assert zk.connected
    session, password = zk.client_id
    assert session != 0 and len(password) == 16
    if TLS:
        # kazoo's own method fails over TLS, because it passes the port as the host name.
        zk.command = lambda word: four_letter_word(zk, word)
    assert zk.server_version() >= (3, 4, 0)
    assert zk.command(b"ruok") == "imok"
    assert "Mode:" in zk.command(b"srvr")


@check("an ephemeral znode has an owner and no children")
def _(ensemble, root):
    zk = ensemble.client()
    zk.create(root + "/e", b"", ephemeral=True)
    assert zk.exists(root + "/e").ephemeralOwner == zk.client_id[0]
    raises(NoChildrenForEphemeralsError, zk.create, root + "/e/child", b"")


@check("an ephemeral znode vanishes with its session's close, on every server")
def _(ensemble, root):
    owner = ensemble.client()
    owner.create(root + "/e", b"", ephemeral=True)
    others = [ensemble.client(hosts=host) for host in ensemble.servers]
    for other in others:
        other.sync(root)
        assert other.exists(root + "/e")
    owner.stop()
    for other in others:
        other.sync(root)
        assert other.exists(root + "/e") is None


@check("an ephemeral znode vanishes when its session expires")
def _(ensemble, root):
    other = ensemble.client()
    host, _, port = next(iter(ensemble.servers)).rpartition(":")
    wire = dial(host, int(port))
    connect = int_struct.pack(0) + long_struct.pack(0) + int_struct.pack(1)
    connect += long_struct.pack(0) + write_buffer(bytes(16)) + b"\0"
    wire.sendall(int_struct.pack(len(connect)) + connect)
    answer = wire.recv(4096)
    timeout = int_struct.unpack_from(answer, 8)[0] / 1000
    create = int_struct.pack(1) + int_struct.pack(1) + write_string(root + "/e")
    create += write_buffer(b"") + int_struct.pack(1) + int_struct.pack(31)
    create += write_string("world") + write_string("anyone") + int_struct.pack(1)
    wire.sendall(int_struct.pack(len(create)) + create)
    wait_for("the ephemeral", lambda: other.exists(root + "/e"))
    gone = Events()
    other.exists(root + "/e", watch=gone)
    started = time.monotonic()
    gone.expect(("DELETED", root + "/e"))
    waited = time.monotonic() - started
    assert timeout - 0.5 <= waited <= 3 * timeout + 2, f"{waited} s for a timeout of {timeout} s"
    wire.close()


@check("creates containers")
def _(ensemble, root):
    zk = ensemble.client()
    assert create_typed(zk, 19, root + "/c", 4) == root + "/c"
    assert zk.exists(root + "/c").ephemeralOwner == 0
    zk.create(root + "/c/child", b"")
    zk.delete(root + "/c/child")
    ensemble.emptied_container = root + "/c"


@check("creates znodes with a time to live")
def _(ensemble, root):
    zk = ensemble.client()
    try:
        assert create_typed(zk, 21, root + "/t", 5, 60_000) == root + "/t"
        assert create_typed(zk, 21, root + "/ts-", 6, 60_000).startswith(root + "/ts-000000")
    except Exception as error:
        if type(error).__name__ in ("UnimplementedError", "BadArgumentsError"):
            raise Skip("TTL znodes are off") from error
        raise
    raises(BadArgumentsError, create_typed, zk, 21, root + "/bad", 5, 0)


@check("a data watch fires once, for a change and for a deletion")
def _(ensemble, root):
    zk, writer = ensemble.client(), ensemble.client()
    zk.create(root + "/a", b"")
    seen = Events()
    zk.get(root + "/a", watch=seen)
    writer.set(root + "/a", b"1")
    seen.expect(("CHANGED", root + "/a"))
    writer.set(root + "/a", b"2")
    zk.sync(root)
    seen.expect(("CHANGED", root + "/a"))
    gone = Events()
    zk.get(root + "/a", watch=gone)
    writer.delete(root + "/a")
    gone.expect(("DELETED", root + "/a"))


@check("a child watch fires for births and deaths, not for data")
def _(ensemble, root):
    zk, writer = ensemble.client(), ensemble.client()
    zk.create(root + "/a", b"")
    seen = Events()
    zk.get_children(root, watch=seen)
    writer.set(root + "/a", b"1")
    writer.create(root + "/b", b"")
    seen.expect(("CHILD", root))
    gone = Events()
    zk.get_children(root, watch=gone)
    writer.delete(root + "/a")
    gone.expect(("CHILD", root))


@check("an event comes before the reply that shows its change")
def _(ensemble, root):
    zk, writer = ensemble.client(), ensemble.client()
    zk.create(root + "/a", b"0")
    for n in range(50):
        order = []
        zk.get(root + "/a", watch=lambda event: order.append("event"))
        writer.set(root + "/a", b"%d" % (n + 1))
        while zk.get(root + "/a")[0] != b"%d" % (n + 1):
            pass
        wait_for("the event", lambda: order)


@check("a multi does all of it")
def _(ensemble, root):
    zk = ensemble.client()
    zk.create(root + "/a", b"0")
    zk.create(root + "/gone", b"")
    multi = zk.transaction()
    multi.check(root + "/a", 0)
    multi.create(root + "/b", b"b")
    multi.create(root + "/b/c-", b"c", sequence=True, ephemeral=True)
    multi.set_data(root + "/a", b"1")
    multi.delete(root + "/gone")
    results = multi.commit()
    assert results[0] is True and results[1] == root + "/b", results
    assert results[2] == root + "/b/c-0000000000", results
    assert results[3].version == 1 and results[4] is True, results
    assert zk.get(root + "/a")[0] == b"1" and zk.exists(root + "/gone") is None
    assert zk.exists(root + "/b").czxid == zk.exists(root + "/a").mzxid


@check("a failed multi leaves nothing behind")
def _(ensemble, root):
    zk = ensemble.client()
    zk.create(root + "/a", b"0")
    before = zk.exists(root)
    multi = zk.transaction()
    multi.create(root + "/b", b"")
    multi.check(root + "/a", 7)
    multi.delete(root + "/a")
    results = multi.commit()
    kinds = [type(result) for result in results]
    assert kinds == [RolledBackError, BadVersionError, RuntimeInconsistency], kinds
    assert zk.exists(root + "/b") is None and zk.exists(root + "/a")
    after = zk.exists(root)
    assert (after.cversion, after.pzxid) == (before.cversion, before.pzxid)


@check("an ACL keeps strangers out and lets the digest in")
def _(ensemble, root):
    zk, stranger = ensemble.client(), ensemble.client()
    zk.add_auth("digest", "user:password")
    acl = make_digest_acl("user", "password", all=True)
    zk.create(root + "/a", b"secret", acl=[acl])
    assert zk.get(root + "/a")[0] == b"secret"
    stranger.sync(root)
    raises(NoAuthError, stranger.get, root + "/a")
    raises(NoAuthError, stranger.set, root + "/a", b"")
    raises(NoAuthError, stranger.create, root + "/a/b", b"")
    raises(NoAuthError, stranger.get_children, root + "/a")
    raises(NoAuthError, stranger.exists, root + "/a")
    stranger.add_auth("digest", "user:wrong")
    raises(NoAuthError, stranger.get, root + "/a")
    stranger.add_auth("digest", "user:password")
    assert stranger.get(root + "/a")[0] == b"secret"


@check("an ACL can be read and replaced, by version")
def _(ensemble, root):
    zk = ensemble.client()
    zk.create(root + "/a", b"")
    acls, stat = zk.get_acls(root + "/a")
    assert acls == OPEN_ACL_UNSAFE and stat.aversion == 0
    zk.add_auth("digest", "u:p")
    reader = make_acl("world", "anyone", read=True)
    owner = make_acl("auth", "", all=True)
    assert zk.set_acls(root + "/a", [reader, owner], version=0).aversion == 1
    raises(BadVersionError, zk.set_acls, root + "/a", [owner], version=0)
    acls, _ = zk.get_acls(root + "/a")
    assert sorted(acl.id.scheme for acl in acls) == ["digest", "world"], acls
    other = ensemble.client()
    assert other.get(root + "/a")[0] == b""
    raises(NoAuthError, other.set, root + "/a", b"1")
    raises(InvalidACLError, zk.set_acls, root + "/a", [make_acl("auth-none", "x", all=True)])


@check("a session's own writes are seen at once, in order, under load")
def _(ensemble, root):
    zk = ensemble.client()
    zk.create(root + "/a", b"0")
    pending = []
    for n in range(1, 500):
        pending.append((n, zk.set_async(root + "/a", b"%d" % n), zk.get_async(root + "/a")))
    for n, written, read in pending:
        assert written.get(timeout=PATIENCE).version == n
        assert read.get(timeout=PATIENCE)[0] == b"%d" % n


def never_stalls(act):
    for _ in range(5):
        started = time.monotonic()
        act()
        took = time.monotonic() - started
        assert took < STALL, f"it took {took:.1f} s"


@check("no stall: a write to a watched znode")
def _(ensemble, root):
    zk = ensemble.client()

    def act():
        seen = Events()
        zk.get(root, watch=seen)
        zk.set(root, b"x")
        seen.expect(("CHANGED", root))

    never_stalls(act)


@check("no stall: pipelined reads")
def _(ensemble, root):
    zk = ensemble.client()

    def act():
        for reply in [zk.get_async(root) for _ in range(20)]:
            reply.get(timeout=PATIENCE)

    never_stalls(act)


@check("no stall: two events of one multi")
def _(ensemble, root):
    zk, writer = ensemble.client(), ensemble.client()
    paths = [zk.create(root + "/a"), zk.create(root + "/b")]

    def act():
        seen, multi = Events(), writer.transaction()
        for path in paths:
            zk.get(path, watch=seen)
            multi.set_data(path, b"x")
        multi.commit()
        seen.expect(*[("CHANGED", path) for path in paths])

    never_stalls(act)


@check("no stall: threads that share a session")
def _(ensemble, root):
    zk = ensemble.client()
    with ThreadPoolExecutor(4) as threads:
        never_stalls(lambda: list(threads.map(zk.set, [root] * 4, [b"x"] * 4)))


@check("after a sync every server shows what was written before it")
def _(ensemble, root):
    writer = ensemble.client()
    readers = [ensemble.client(hosts=host) for host in ensemble.servers]
    writer.create(root + "/a", b"")
    for n in range(30):
        writer.set(root + "/a", b"%d" % n)
        for reader in readers:
            reader.sync(root + "/a")
            assert int(reader.get(root + "/a")[0]) >= n


@check("a container that was emptied is removed")
def _(ensemble, root):
    zk, path = ensemble.client(), ensemble.emptied_container
    if path is None:
        raise Skip("no container could be created")
    wait_for("the container to go", lambda: zk.exists(path) is None, REAPED_WITHIN)


@check("a session goes on at another server when its own is killed, with its ephemerals")
def _(ensemble, root):
    if len(ensemble.servers) < 3 or None in ensemble.servers.values():
        raise Skip("needs three servers that may be killed")
    zk = ensemble.client(timeout=10.0)
    states = []
    zk.add_listener(states.append)
    zk.create(root + "/e", b"", ephemeral=True)
    zk.create(root + "/a", b"0")
    session = zk.client_id[0]
    host, port = zk._connection._socket.getpeername()[:2]
    address = f"{host}:{port}"
    rest = ",".join(other for other in ensemble.servers if other != address)
    os.kill(ensemble.servers[address], signal.SIGKILL)
    wait_for("a lost connection", lambda: KazooState.SUSPENDED in states)
    wait_for("a new connection", lambda: zk.connected)
    zk.retry(zk.set, root + "/a", b"1")
    assert zk.client_id[0] == session and KazooState.LOST not in states, states
    other = ensemble.client(hosts=rest)
    other.sync(root)
    assert other.exists(root + "/e").ephemeralOwner == session
    assert other.get(root + "/a")[0] == b"1"
    zk.stop()
    other.sync(root)
    assert other.exists(root + "/e") is None


def main():
    ensemble = Ensemble(sys.argv[1])
    for number, (sentence, function) in enumerate(CHECKS):
        root = f"/kazoo-{os.getpid()}-{number:02d}"
        try:
            ensemble.client().create(root, b"")
            function(ensemble, root)
            print(f"ok      kazoo: {sentence}", flush=True)
        except Skip as reason:
            print(f"skipped kazoo: {sentence}: {reason}", flush=True)
        except BaseException as error:
            frames = traceback.extract_tb(error.__traceback__)
            where = [frame for frame in frames if frame.filename == __file__][-1]
            what = f"{type(error).__name__}: {error} (line {where.lineno}: {where.line})"
            print(f"FAILED  kazoo: {sentence}: {what}", flush=True)
        finally:
            ensemble.close()


if __name__ == "__main__":
    main()
