"""The commands that Redis 8.8 shares with Valkey 9.2, and that Valkey 9.1 lacks. The reference is Redis 8.8."""
from generators.streams import CONSUMERS, GROUPS, fill, new_id, old_id  # noqa: F401

REDIS8 = True
TEMPLATES = """
set S V|N|x; set S V ifne V|x [get] [ex,TTL|keepttl]; delex S [ifeq,V|ifeq,x|ifne,V|ifne,x]
increx C [byint,N] [lbound,N] [ubound,N] [saturate] [EXPIRY]; increx C [byint,N] [EXPIRY]; set C N|F
increx C byfloat F [lbound,F] [ubound,F] [saturate] [EXPIRY]; del C; increx S; ttl C
increx C byint,1|saturate|enx|ubound,5|ex,TTL byfloat,1|saturate|enx|ubound,5|persist
xadd XS NEW a b; xadd XS NEW a b; xadd XS NEW a b; xgroup create XS G 0 mkstream; xpending XS G; xrange XS - +
xreadgroup group G WHO count 3 streams XS >; xdelex XS [POLICY] IDS; xackdel XS G [POLICY] IDS
xdelex XS IDS POLICY [POLICY]; xackdel XS G IDS POLICY
""".replace("EXPIRY", "ex,TTL|px,PTTL|exat,AT|pxat,PAT|persist|ex,TTL,enx|enx")
TEMPLATES = TEMPLATES.replace("IDS", "ids,1,ID|ids,3,ID,ID,ID|ids,2,ID")
# Redis and Valkey check the arguments of DELEX and INCREX in different orders.
EXACT = {"delex", "increx", "xadd", "xgroup", "xreadgroup", "xpending", "xrange"}
WORDS = {"C": ["counter1", "counter2"], "NEW": new_id, "ID": old_id, "G": GROUPS, "WHO": CONSUMERS,
         "POLICY": ["keepref", "delref", "acked", "acked"]}
ELSEWHERE = dict.fromkeys(["delex", "increx", "xackdel", "xdelex"], "test/bats/redis/commands.bats")


def delex(_, reply):
    """For a key that is no string, the gateway gives Valkey's error."""
    wrong_type = reply[0] == "-" and reply[1].startswith((b"WRONGTYPE", b"ERR Key should be of string type"))
    return "wrong type" if wrong_type else reply


def increx(command, reply):
    """A float that a script returns is printed with 17 digits, as in Redis 7.0."""
    return [(kind, float(text)) for kind, text in reply[1]] if reply[0] == "*" and "byfloat" in command else reply


NORMALISE = {"delex": delex, "increx": increx}
