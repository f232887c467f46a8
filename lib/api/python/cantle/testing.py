"""A temporary cluster for tests. It needs cantle-local(1) and the servers on PATH."""

from __future__ import annotations

import os
import selectors
import shutil
import subprocess
import tempfile
from typing import Any

from ._client import AsyncClient, Client

COMMAND_SECONDS = 120

# Runs inside `cantle-local run`, which deletes the cluster when it ends: after a line, or when this process dies.
_REPORT_AND_WAIT = r"env -0 && printf '\0' && read -r _ || true"


class Cluster:
    """Starts a cluster in a temporary directory. The flags are those of `cantle-local up`, such as "--tls"."""

    endpoints: str
    environment: dict[str, str]
    """Points cantle's programs and a Client() in a child process at this cluster."""

    def __init__(self, *flags: str) -> None:
        program = shutil.which("cantle-local")
        if not program:
            raise RuntimeError("cantle-local is not on PATH; install the package cantle, or add the bin directory of "
                               "its archive or build to PATH")
        self._log = tempfile.TemporaryFile()
        self._process = subprocess.Popen(
            [program, "run", *flags, "--", "sh", "-c", _REPORT_AND_WAIT], bufsize=0,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=self._log, start_new_session=True)
        try:
            self.environment = self._read_environment()
        except BaseException:
            self.close()
            raise
        self.endpoints = self.environment["CANTLE_LOCAL_ENDPOINTS"]

    def _read_environment(self) -> dict[str, str]:
        assert self._process.stdout
        report, output = b"", selectors.PollSelector()
        output.register(self._process.stdout, selectors.EVENT_READ)
        while not report.endswith(b"\0\0"):
            chunk = self._process.stdout.read(65536) if output.select(COMMAND_SECONDS) else b""
            if not chunk:
                self._log.seek(0)
                raise RuntimeError("the cluster did not start:\n" + self._log.read()[-4000:].decode(errors="replace"))
            report += chunk
        variables = (os.fsdecode(entry).partition("=") for entry in report.split(b"\0") if entry)
        return {name: value for name, _, value in variables}

    def _settings(self, overrides: dict[str, Any]) -> dict[str, Any]:
        settings = {name: self.environment.get("CANTLE_" + name.upper(), "")
                    for name in ("tls_ca", "tls_cert", "tls_key")}
        with open(self.environment.get("CANTLE_TOKEN_FILE", os.devnull)) as file:
            return {"token": file.read().strip(), **settings, **overrides}

    def client(self, **options: Any) -> Client:
        """Returns a new client of this cluster. The options are those of Client."""
        return Client(self.endpoints, **self._settings(options))

    def async_client(self, **options: Any) -> AsyncClient:
        return AsyncClient(self.endpoints, **self._settings(options))

    def run(self, *command: str) -> str:
        """Runs a program, such as zkctl or splitter, against this cluster. Returns its output."""
        done = subprocess.run(command, env=self.environment, stdin=subprocess.DEVNULL, capture_output=True, text=True,
                              timeout=COMMAND_SECONDS)
        if done.returncode:
            raise RuntimeError(f"{' '.join(command)} exited with status {done.returncode}:\n{done.stderr}")
        return done.stdout

    def kill(self, name: str) -> None:
        """Crashes a server, such as p1. It stays down until start()."""
        self.run("cantle-local", "kill", name)

    def start(self, name: str) -> None:
        """Starts a server and waits until it is ready."""
        self.run("cantle-local", "start", name)

    def close(self) -> None:
        """Stops the cluster and deletes its data."""
        if self._process.returncode is None:
            self._process.communicate(b"\n", timeout=COMMAND_SECONDS)
        self._log.close()

    def __enter__(self) -> Cluster:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()
