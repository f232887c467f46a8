"""Progress messages, results and failures."""
import contextlib
import sys
import time


class Report:
    def __init__(self):
        self.began = time.monotonic()
        self.lines = []
        self.failed = False

    def progress(self, text):
        print(f"[{time.monotonic() - self.began:5.0f} s] {text}", file=sys.stderr, flush=True)

    def check(self, name, value, limit, basis=""):
        self.failed |= value > limit
        verdict = "FAILED" if value > limit else "ok"
        self.lines.append(f"{verdict:6}  {name:46} {value:9.2f}  limit {limit:9.2f}  {basis}".rstrip())

    def error(self, text):
        self.failed = True
        self.lines.append(f"ERROR   {text}")
        self.progress(f"error: {text}")

    @contextlib.contextmanager
    def step(self, name):
        """Records an exception as a failure, so that the following steps still run."""
        try:
            yield
        except Exception as error:
            self.error(f"{name}: {type(error).__name__}: {error}")
