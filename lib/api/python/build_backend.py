"""Builds the Python package: for pip as a PEP 517 backend, and for make as a script.

It uses only the standard library, so that pip needs no package index.
"""

from __future__ import annotations

import argparse
import base64
import hashlib
import os
import platform
import re
import shutil
import site
import subprocess
import sysconfig
import tempfile
import zipfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
TOP = (HERE / "../../..").resolve()
# No manylinux tag applies, because the library uses the system's OpenSSL.
TAG = f"cp310-abi3-linux_{platform.machine()}"
EXTENSION = "cantle/_native.abi3.so"
LIBRARY = "libcantle.so.1"


def run(*command: str | Path) -> None:
    status = subprocess.run(command, stdin=subprocess.DEVNULL).returncode
    if status:
        raise SystemExit(f"cannot build cantle: {Path(command[0]).name} exited with status {status}; see above")


def write_package(directory: Path) -> Path:
    """Writes the modules and their metadata, without compiled code. Returns the dist-info directory."""
    [version] = re.findall(r'define CANTLE_VERSION "(.*)"', (TOP / "lib/common/base/version.h").read_text("utf-8"))
    statement = (TOP / ".build/debian/copyright").read_text("utf-8").split("\n\n")[1]
    for earlier in directory.glob("cantle-*.dist-info"):
        shutil.rmtree(earlier)
    shutil.copytree(HERE / "cantle", directory / "cantle", ignore=shutil.ignore_patterns("__pycache__", ".*"),
                    dirs_exist_ok=True)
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


def add_compiled_code(build: Path, stage: Path, notices: Path) -> None:
    # With its usual name, another module that is linked with another release of libcantle would get this copy.
    library = stage / "cantle/lib" / LIBRARY.replace(".so", "-python.so")
    library.parent.mkdir()
    shutil.copy(build / "lib" / LIBRARY, library)
    os.environ.setdefault("REFUSE_OUTDATED", "1")
    run(TOP / ".build/bundle_library.sh", library, library.parent, notices)
    run("patchelf", "--set-soname", library.name, library)
    shutil.copy(build / "python" / EXTENSION, stage / EXTENSION)
    run("patchelf", "--replace-needed", LIBRARY, library.name, stage / EXTENSION)
    run("patchelf", "--force-rpath", "--set-rpath", "$ORIGIN/lib", stage / EXTENSION)  # see bundle_library.sh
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


def write_wheel(build: Path, directory: Path) -> Path:
    with tempfile.TemporaryDirectory() as temporary:
        stage = Path(temporary)
        info = write_package(stage)
        add_compiled_code(build, stage, info / "licenses")
        (info / "WHEEL").write_text(f"Wheel-Version: 1.0\nGenerator: cantle\nRoot-Is-Purelib: false\nTag: {TAG}\n")
        wheel = directory / f"{info.stem}-{TAG}.whl"
        write_archive(stage, f"{info.name}/RECORD", wheel)
    return wheel


def build_wheel(wheel_directory: str, config_settings: object = None, metadata_directory: object = None) -> str:
    if not (TOP / "lib/api/cantle.h").exists():
        raise SystemExit(f"cannot build cantle: {HERE} is outside its source tree, which is needed to compile "
                         "libcantle; install from lib/api/python in a full clone, or install the wheel")
    headers = Path(sysconfig.get_path("include"))
    include = [f"PYTHON_INCLUDE={headers}"] if (headers / "Python.h").exists() else []
    run(TOP / ".build/deps.sh", "--check", "build", "bundle", *([] if include else ["python"]))
    # The caller's environment may set these variables for another purpose.
    run("make", "-C", TOP, "python", "DEBUG=", "SAN=", "TESTING=", *include)
    return write_wheel(TOP / "build/release", Path(wheel_directory)).name


class UnsupportedOperation(Exception):
    """Tells the frontend to build the wheel directly; see PEP 517."""


def build_sdist(sdist_directory: str, config_settings: object = None) -> str:
    raise UnsupportedOperation("cantle has no source distribution, because it needs the whole tree; build a wheel")


def site_directory(prefix: Path) -> str:
    """Where a package that is installed below prefix belongs."""
    searched = (directory for directory in site.getsitepackages() if Path(directory).is_relative_to(prefix / "lib"))
    return next(searched, sysconfig.get_path("platlib", "posix_user", {"userbase": str(prefix)}))


def main() -> None:
    parser = argparse.ArgumentParser(description="Write the package's modules and metadata to a directory.")
    parser.add_argument("directory", type=Path)
    parser.add_argument("--wheel", action="store_true", help="write a wheel of the build in that directory instead")
    parser.add_argument("--site-directory", action="store_true", help="print where to install below that prefix")
    arguments = parser.parse_args()
    if arguments.wheel:
        print(write_wheel(arguments.directory, arguments.directory).resolve())
    elif arguments.site_directory:
        print(site_directory(arguments.directory))
    else:
        write_package(arguments.directory)


if __name__ == "__main__":
    main()
