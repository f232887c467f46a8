#!/usr/bin/python3
"""unit_filter.py UNIT: prints the system calls that the unit's filter denies, one a line."""
import subprocess
import sys


def read_groups() -> dict[str, list[str]]:
    text = subprocess.run(["systemd-analyze", "syscall-filter"], capture_output=True, text=True, check=True).stdout
    blocks = [[word for word in map(str.strip, block.splitlines()) if word and not word.startswith("#")]
              for block in text.split("\n\n")]
    return {block[0]: block[1:] for block in blocks if block}


def calls_in(name: str) -> set[str]:
    return set().union(*map(calls_in, GROUPS[name])) if name.startswith("@") else {name}


GROUPS = read_groups()
denied = calls_in("@known")
with open(sys.argv[1], encoding="utf-8") as unit:
    for rule in (line.split("=")[1] for line in unit if line.startswith("SystemCallFilter=")):
        for entry in rule.lstrip("~").split():
            (denied.update if rule.startswith("~") else denied.difference_update)(calls_in(entry))
print("\n".join(sorted(denied)))
