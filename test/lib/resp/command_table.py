"""Compares respgate's command table with that of redis-server and with the manual.

usage: command_table.py GATEWAY_URL REDIS_URL MAN_DIRECTORY
"""
import pathlib
import re
import sys

import generators.field_ttls
import generators.redis8_commands
import redis8
from resp import Connection

LATER_ARITY = {"zrank": -3, "zrevrank": -3}  # they take WITHSCORE, as in Redis 7.2
EXTENSIONS = {"dumppart", "dumpsnapshot", "expiryclock", "ready", "restorepart", "sentinel"}
# Redis 7.0 lacks these. test/bats/redis/field_ttls.bats and commands.bats compare them with Valkey 9 and Redis 8.8.
LATER = {*generators.field_ttls.ELSEWHERE, *generators.redis8_commands.ELSEWHERE}


def command_rows(rows):
    return {row[0][1].decode(): [content for _, content in row] for _, row in rows}


def names_in(text):
    return [word.lower() for word in text.split() if re.fullmatch(r"[A-Z][A-Z_-]+", word)]


def unsupported(page):
    """The commands, and subcommands as `command|subcommand`, that have an item with a reason."""
    section = page.split(".Sh UNSUPPORTED COMMANDS\n")[1].split("\n.El")[0]
    for items, _ in re.findall(r"((?:^\.It .*\n)+)(?!\.It )(.+)", section, re.MULTILINE):
        for item in items.split(" Ic ")[1:]:
            commands, _, subcommands = map(names_in, item.partition(" Cm "))
            yield from [f"{commands[0]}|{name}" for name in subcommands] or commands


def has_subcommand(url, name, arity):
    # Some subcommands need more than their minimum, such as a value for an option.
    replies = (Connection(url).call(*name.split("|"), *["x"] * (abs(arity) - 2 + extra)) for extra in range(3))
    return any(kind != "-" or b"unknown subcommand" not in text for kind, text in replies)


def problems(gateway_url, redis_url, manual):
    ours, theirs = (command_rows(Connection(url).call("command")[1]) for url in (gateway_url, redis_url))
    excused = set(unsupported((manual / "respgate.8").read_text()))
    if redis8.is_at(redis_url):
        excused |= redis8.NEW_COMMANDS
    lines = re.findall(r"^\.(?:It )?Ic (.*?)(?: Cm .*)?$", (manual / "cantle-redis.7").read_text(), re.MULTILINE)
    for name in set(names_in(" ".join(lines))) ^ set(ours):
        yield f"{name} is in only one of COMMAND and cantle-redis(7)"
    for name in ours.keys() - theirs.keys() - EXTENSIONS - LATER:
        yield f"{name} is not a Redis command"
    implemented = {name: name in ours for name in theirs}
    for name in ours.keys() & theirs.keys():
        row = theirs[name]
        if (int(ours[name][1]), ours[name][3:6]) != (LATER_ARITY.get(name, int(row[1])), row[3:6]):
            yield f"{name} differs in arity or key positions: {ours[name][:6]}, {row[:6]}"
        for subcommand, details in command_rows(row[9]).items():
            implemented[subcommand] = has_subcommand(gateway_url, subcommand, int(details[1]))
    for name, works in implemented.items():
        if works == (name in excused):
            yield f"{name} is {'both implemented and' if works else 'neither implemented nor'} listed as unsupported"


if __name__ == "__main__":
    sys.exit("\n".join(sorted(problems(sys.argv[1], sys.argv[2], pathlib.Path(sys.argv[3])))) or None)
