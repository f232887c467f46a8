"""An import that cannot work raises ImportError, and leaves an earlier one intact."""
import subprocess
import sys

import pytest

ATTEMPT = "try: import cantle\nexcept ImportError as error: print('second time' in str(error), flush=True)"
AGAIN = {
    "subinterpreter": f"import _testcapi; _testcapi.run_in_subinterp({ATTEMPT!r})",
    "reset": f"[sys.modules.pop(name) for name in list(sys.modules) if 'cantle' in name]; exec({ATTEMPT!r}, {{}})",
    "reload": "import importlib; print(importlib.reload(cantle) is cantle)",
}


@pytest.mark.parametrize("how", AGAIN)
def test_the_first_import_keeps_working(spawn, key, how):
    if how == "subinterpreter":
        pytest.importorskip("_testcapi")
    child = spawn(f"""
        db = cantle.Client()
        db.put("plain", {key!r}, "v")
        {AGAIN[how]}
        try:
            db.put("plain", {key!r}, "w", if_value="other")
        except cantle.ConditionFailed:
            print([type(record) is cantle.Record for record in db.scan("plain", prefix={key!r})])
        """)
    assert child.communicate(timeout=60) == ("True\n[True]\n", "")


def test_free_threading_is_refused_before_the_compiled_module_is_loaded():
    source = """
import sys
sys.abiflags += "t"
try:
    import cantle
except ImportError as error:
    print("free-threaded" in str(error), "cantle._native" in sys.modules)
"""
    assert subprocess.check_output([sys.executable, "-c", source], text=True, timeout=60) == "True False\n"
