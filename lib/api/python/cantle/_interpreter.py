"""Refuses an interpreter in which loading the compiled module would crash."""

import sys

if "t" in sys.abiflags:
    raise ImportError("cantle does not support free-threaded Python, whose extension modules have another binary "
                      "interface; use a build of Python with the GIL")
