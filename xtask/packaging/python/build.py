"""Makes a wheel of a built program: python3 build.py target/dist/vivarium [DIRECTORY]

A wheel is an archive with a list of its files, so this needs nothing but Python.
"""

from __future__ import annotations

import base64
import hashlib
import re
import subprocess
import sys
import sysconfig
from pathlib import Path
from zipfile import ZIP_DEFLATED, ZipFile, ZipInfo

HERE = Path(__file__).parent
METADATA = """\
Metadata-Version: 2.1
Name: vivarium-server
Version: {version}
Summary: ZooKeeper servers for tests, from one native program
License: Apache-2.0
Requires-Python: >=3.15
"""
WHEEL = """\
Wheel-Version: 1.0
Generator: vivarium
Root-Is-Purelib: false
Tag: {tag}
"""
ENTRY_POINTS = """\
[console_scripts]
vivarium = vivarium_server:_run

[pytest11]
vivarium = vivarium_server.fixtures
"""


def build(program: Path, directory: Path) -> Path:
    """Writes the wheel, and returns its path."""
    said = subprocess.run([program, "version"], capture_output=True, check=True, text=True)
    version = said.stdout.split()[1]
    binary = program.read_bytes()
    tag = f"py3-none-{platform_tag(binary)}"
    about = f"vivarium_server-{version}.dist-info"
    sources = sorted((HERE / "vivarium_server").glob("*.py")) + [HERE / "vivarium_server/py.typed"]
    files = {f"vivarium_server/{source.name}": source.read_bytes() for source in sources}
    files["vivarium_server/vivarium"] = binary
    files[f"{about}/METADATA"] = METADATA.format(version=version).encode()
    files[f"{about}/WHEEL"] = WHEEL.format(tag=tag).encode()
    files[f"{about}/entry_points.txt"] = ENTRY_POINTS.encode()
    record = "".join(f"{name},{digest(data)},{len(data)}\n" for name, data in files.items())
    files[f"{about}/RECORD"] = f"{record}{about}/RECORD,,\n".encode()

    directory.mkdir(parents=True, exist_ok=True)
    wheel = directory / f"vivarium_server-{version}-{tag}.whl"
    with ZipFile(wheel, "w", ZIP_DEFLATED) as archive:
        for name, data in files.items():
            entry = ZipInfo(name)
            is_program = name == "vivarium_server/vivarium"
            entry.external_attr = (0o100755 if is_program else 0o100644) << 16
            archive.writestr(entry, data, ZIP_DEFLATED)
    return wheel


def platform_tag(binary: bytes) -> str:
    """Names the glibc that the program needs, if any, so that pip refuses a system without it."""
    platform = sysconfig.get_platform().replace("-", "_").replace(".", "_")
    versions = re.findall(rb"GLIBC_(\d+)\.(\d+)", binary)
    if not versions:
        return platform
    major, minor = max((int(major), int(minor)) for major, minor in versions)
    return platform.replace("linux", f"manylinux_{major}_{minor}")


def digest(data: bytes) -> str:
    """The checksum of a file as a wheel's list has it."""
    checksum = base64.urlsafe_b64encode(hashlib.sha256(data).digest())
    return "sha256=" + checksum.rstrip(b"=").decode()


if __name__ == "__main__":
    print(build(Path(sys.argv[1]), Path(*sys.argv[2:3])))
