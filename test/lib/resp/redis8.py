"""The known differences between Redis 8.0 and Redis 7.0, which respgate follows. See also cantle-redis(7).

Comparisons with Redis 7.0 need none of these exceptions, so they still check what is left out here.
"""
import re
from itertools import pairwise

from resp import Connection

NEW_COMMANDS = set("VADD VCARD VDIM VEMB VGETATTR VINFO VISMEMBER VLINKS VRANDMEMBER VREM VSETATTR VSIM".split())
# Redis 8 runs these in a script, without blocking. So does respgate when it reports version 7.4.
BLOCKING = {"blmove", "blmpop", "blpop", "brpop", "brpoplpush", "bzmpop", "bzpopmax", "bzpopmin"}
# The errors of Redis 8 for commands that Redis 7.0 may accept.
STRICTER = {
    # It checks the arguments before it looks for the key.
    **dict.fromkeys(["bitcount", "bitpos"], (b"ERR syntax error", b"ERR value is not an integer")),
    # It does not take empty strings, leading spaces or hexadecimal for numbers.
    **dict.fromkeys(["sort", "sort_ro"], b"ERR One or more scores can't be converted"),
    "xsetid": b"ERR The ID specified in XSETID is smaller than current max_deleted_entry_id",
}
NEW_KEYSPACE_FIELD = ",subexpiry=0"  # in INFO
# Redis 7.0 lacks the first two, and both releases estimate the others differently once entries have been deleted or
# trimmed. generators/consumer_groups.py compares all four with Valkey.
NEW_XINFO_FIELDS = {b"active-time", b"inactive"}
ESTIMATED_XINFO_FIELDS = {b"entries-read", b"lag"}


def version_at(url):
    return re.search(rb"redis_version:(\d+\.\d+)", Connection(url).call("info", "server")[1])[1].decode()


def is_at(url):
    return version_at(url).startswith("8.")


def depends_on_version(command, inner):
    """If `command` is a script that only calls a command, `inner` is that one."""
    return (inner is not command and inner[0] in BLOCKING
            or command[0] in ("eval", "eval_ro") and "REDIS_VERSION" in str(command[1:2]))


def with_same_effect(command, inner):
    """The commands to send in place of `command`."""
    if depends_on_version(command, inner):
        return []
    # For a negative offset, Redis 8 can return members of a large sorted set instead of none.
    if re.match("z(rev)?range", str(inner[0])) and any(a == "limit" and str(b)[0] == "-" for a, b in pairwise(inner)):
        return []
    return [command]


def with_consumer(command, inner):
    """The commands to send to Redis 7.0, which does not create a consumer that gets no entries."""
    if inner[0] in ("xclaim", "xautoclaim") and len(inner) > 3:
        return [["xgroup", "createconsumer", *inner[1:4]], command]
    if inner[0] == "xreadgroup" and "streams" in inner:
        rest = inner[inner.index("streams") + 1:]
        return [*(["xgroup", "createconsumer", key, *inner[2:4]] for key in rest[:len(rest) // 2]), command]
    return [command]


def refuses(command, reply):
    return reply[0] == "-" and reply[1].startswith(STRICTER.get(command[0], ()))


def as_redis7(command, reply):
    """Rewrites the numbers and error texts in a reply of Redis 8."""
    kind, content = reply
    if isinstance(content, list):
        return kind, [as_redis7(command, item) for item in content]
    if kind == "-":
        return kind, re.sub(rb"Unbalanced 'xread\w*' (.*? an ID).*? must", rb"Unbalanced XREAD \1 or '$' must", content)
    # Redis 8 prints scores and coordinates with as few digits as possible. Distances have four decimals in both.
    if kind in "$," and content:
        if re.match("b?z", command[0]) and re.fullmatch(rb"-?\d+(\.\d+)?(e[-+]\d+)?", content):
            return kind, b"%.17g" % float(content)
        if command[0].startswith("geo") and re.fullmatch(rb"-?\d+\.\d{5,}(e-\d+)?", content):
            return kind, (b"%.17f" % float(content)).rstrip(b"0")
    return reply


def without_fields(reply, names):
    kind, content = reply
    if not isinstance(content, list):
        return reply
    dropped = {at + n for at in range(0, len(content), 2) for n in (0, 1)
               if content[at][0] == "$" and content[at][1] in names}
    return kind, [without_fields(item, names) for at, item in enumerate(content) if at not in dropped]


def align_streams(ours, theirs, replayed):
    """Removes the known differences from two decoded replies of XINFO STREAM FULL."""
    for our_group, their_group in zip(ours[b"groups"], theirs[b"groups"]):
        del our_group[b"lag"], their_group[b"lag"]  # each server estimates it from the fields that are compared
        # An append-only file may mention a consumer only in the XCLAIM of a deleted entry, or not at all.
        if replayed:
            names = [{consumer[b"name"] for consumer in group[b"consumers"]} for group in (our_group, their_group)]
            for group in our_group, their_group:
                group[b"consumers"] = [consumer for consumer in group[b"consumers"]
                                       if consumer[b"pending"] or consumer[b"name"] in names[0] & names[1]]
