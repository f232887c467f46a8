"""Builds the Python package: for pip as a PEP 517 backend, and for make as a script.

It uses only the standard library, so that pip needs no package index.
"""

from __future__ import annotations

import argparse
import base64
import hashlib
import platform
import re
import shutil
import subprocess
import tempfile
import zipfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
TOP = (HERE / "../../..").resolve()
# No manylinux tag applies, because the library uses the system's OpenSSL.
TAG = f"py3-none-linux_{platform.machine()}"


def run(*command: str | Path) -> None:
    status = subprocess.run(command, stdin=subprocess.DEVNULL).returncode
    if status:
        raise SystemExit(f"cannot build cantle: {Path(command[0]).name} exited with status {status}; see above")


def write_package(directory: Path) -> Path:
    """Writes the modules and their metadata, without libcantle. Returns the dist-info directory."""
    [version] = re.findall(r'define CANTLE_VERSION "(.*)"', (TOP / "lib/common/base/version.h").read_text("utf-8"))
    statement = (TOP / ".build/debian/copyright").read_text("utf-8").split("\n\n")[1]
    shutil.copytree(HERE / "cantle", directory / "cantle", ignore=shutil.ignore_patterns("__pycache__", ".*", "lib"))
    info = directory / f"cantle-{version}.dist-info"
    info.mkdir()
    (info / "entry_points.txt").write_text("[pytest11]\ncantle = cantle.pytest_plugin\n")
    (info / "METADATA").write_text(f"""\
Metadata-Version: 2.1
Name: cantle
Version: {version}
Summary: Client of cantle, a partitioned, replicated record store
License: {" ".join(statement.split())}
Requires-Python: >=3.10
Description-Content-Type: text/markdown

{(HERE / "README.md").read_text("utf-8")}""", "utf-8")
    return info


def add_library(library: Path, directory: Path, notices: Path) -> None:
    directory.mkdir()
    copy = shutil.copy(library, directory)
    run(TOP / ".build/bundle_library.sh", copy, directory, notices)
    # Otherwise an extension module that is linked with another release of libcantle would get this one.
    run("patchelf", "--set-soname", library.name.replace(".so", "-python.so"), copy)
    shutil.copy(TOP / ".build/debian/copyright", notices)
    # Debian's notices refer to these texts instead of including them.
    references = b"".join(notice.read_bytes() for notice in notices.iterdir())
    for text in Path("/usr/share/common-licenses").iterdir():
        if bytes(text) in references:
            (notices / text.parent.name).mkdir(exist_ok=True)
            shutil.copy(text, notices / text.parent.name)


def write_archive(stage: Path, record_name: str, wheel: Path) -> None:
    """Archives the files in stage, with the list of their hashes. The same files give the same archive."""
    files = {str(path.relative_to(stage)): path.read_bytes() for path in sorted(stage.rglob("*")) if path.is_file()}
    record = ""
    for name, data in files.items():
        digest = base64.urlsafe_b64encode(hashlib.sha256(data).digest()).decode().rstrip("=")
        record += f"{name},sha256={digest},{len(data)}\n"
    files[record_name] = f"{record}{record_name},,\n".encode()
    with zipfile.ZipFile(wheel, "w") as archive:
        for name, data in files.items():
            entry = zipfile.ZipInfo(name)
            entry.external_attr = 0o100644 << 16
            archive.writestr(entry, data, zipfile.ZIP_DEFLATED)


def write_wheel(library: Path, directory: Path) -> Path:
    with tempfile.TemporaryDirectory() as temporary:
        stage = Path(temporary)
        info = write_package(stage)
        add_library(library, stage / "cantle/lib", info / "licenses")
        (info / "WHEEL").write_text(f"Wheel-Version: 1.0\nGenerator: cantle\nRoot-Is-Purelib: false\nTag: {TAG}\n")
        wheel = directory / f"{info.stem}-{TAG}.whl"
        write_archive(stage, f"{info.name}/RECORD", wheel)
    return wheel


def build_wheel(wheel_directory: str, config_settings: object = None, metadata_directory: object = None) -> str:
    if not (TOP / "lib/api/cantle.h").exists():
        raise SystemExit(f"cannot build cantle: {HERE} is outside its source tree, which is needed to compile "
                         "libcantle; install from lib/api/python in a full clone, or install the wheel")
    run(TOP / ".build/deps.sh", "--check", "build", "bundle")
    # The caller's environment may set these variables for another purpose.
    run("make", "-C", TOP, "library", "DEBUG=", "SAN=", "TESTING=")
    return write_wheel(TOP / "build/release/lib/libcantle.so.1", Path(wheel_directory)).name


class UnsupportedOperation(Exception):
    """Tells the frontend to build the wheel directly; see PEP 517."""


def build_sdist(sdist_directory: str, config_settings: object = None) -> str:
    raise UnsupportedOperation("cantle has no source distribution, because it needs the whole tree; build a wheel")


def main() -> None:
    parser = argparse.ArgumentParser(description="Write the Python package to a directory.")
    parser.add_argument("directory", type=Path)
    parser.add_argument("--wheel", type=Path, metavar="LIBRARY", help="write a wheel that includes this libcantle.so.1")
    arguments = parser.parse_args()
    if arguments.wheel:
        print(write_wheel(arguments.wheel, arguments.directory).resolve())
    else:
        write_package(arguments.directory)


if __name__ == "__main__":
    main()
