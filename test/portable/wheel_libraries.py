"""wheel_libraries.py NAME...: loads cantle, ssl and libxxhash.so.0 in the given order, and checks what they share.

libxxhash stands for any library that both the wheel and the system have.
"""

import ctypes
import importlib
import importlib.metadata
import os
import re
import sys
from pathlib import Path


def mapped_libraries() -> set[Path]:
    return set(map(Path, re.findall(r"/.*/lib[^/\n]*\.so[.0-9]*$", Path("/proc/self/maps").read_text(), re.MULTILINE)))


def is_loaded(soname: str) -> bool:
    try:
        ctypes.CDLL(soname, os.RTLD_NOLOAD)
    except OSError:
        return False
    return True


def import_cantle() -> None:
    before = mapped_libraries()
    cantle = importlib.import_module("cantle")
    assert cantle.__version__ == importlib.metadata.version("cantle"), cantle.__version__
    added = mapped_libraries() - before
    private = {path for path in added if path.match("site-packages/cantle/lib/*")}
    shared = {path.name.partition(".")[0] for path in added - private}
    # OpenSSL loads libzstd on Debian 13, and Python's uuid module loads libuuid. Some builds of libstdc++ load libdl,
    # which is part of glibc.
    assert shared <= {"libssl", "libcrypto", "libstdc++", "libgcc_s", "libzstd", "libuuid", "libdl"}, shared
    assert any(path.name.startswith("libxxhash") for path in private), private
    for soname in "libcantle.so.1", "libuv.so.1", "libisal.so.2", "libmurmurhash.so.2":
        assert not is_loaded(soname), f"other modules would get the wheel's {soname}"


for name in sys.argv[1:]:
    if name == "cantle":
        import_cantle()
    elif name == "ssl":
        importlib.import_module("ssl").create_default_context()
    else:
        ctypes.CDLL(name)

for prefix, expected in ("libxxhash", 2), ("libssl", 1), ("libcrypto", 1):
    copies = [path for path in mapped_libraries() if path.name.startswith(prefix)]
    assert len(copies) == expected, f"expected {expected} of {prefix}: {copies}"
