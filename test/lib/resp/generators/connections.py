"""Connection, server and publish/subscribe commands. resp/connections.py compares those with several clients."""
from replies import shape

TEMPLATES = """
ping [V]; echo V; time; lastsave; publish unheard V; spublish unheard V
pubsub numsub|shardnumsub [M] [M]; pubsub numpat
"""
TOP_LEVEL = """
client setname M; client getname; config get maxmemory-policy|slowlog-max-len; info cluster; nonsense [M]
command getkeys mset,a,b,c,d|eval,x,1,k,v|zunionstore,d,2,a,b|ping,x; hello 4|x; auth a b c
command list filterby pattern pin?|none; pubsub channels|shardchannels [GLOB]; pubsub x
client kill x|id,0|id,999999|type,x|type,replica|user,x|skipme,x|a,b,c; client list type,x|type,master|id,x|x
client unblock x|999999 [timeout|error|x]; client reply on|x; client id x; slowlog reset|get,0|get,-2|x
latency histogram none; memory usage K [samples,5|samples,-1|x]; wait 0|x 0|-1|x; role
asking; cluster info; readonly; readwrite; unsubscribe [M]; punsubscribe [GLOB]; sunsubscribe [M]
"""
ELSEWHERE = {"sentinel": "gateways.py"}
NORMALISE = {"time": shape, "lastsave": shape, "memory": shape}
EXACT = {"pubsub"}  # in MULTI and scripts, Redis checks the arity of a subcommand earlier


def subscribed(run):
    kinds = run.random.sample(["", "p", "s"], 3)
    return [*([kind + "subscribe", "c"] for kind in kinds + kinds[:1]), ["ping"], ["ping", "x"], ["exists", "s1"],
            ["unsubscribe", "other"], *([kind + "unsubscribe"] for kind in reversed(kinds))]


def select_in_multi(run):
    return [["multi"], ["select", run.word("DB")], ["append", "selected", "x"],
            [run.random.choice(["exec", "discard"])], ["get", "selected"]]


SEQUENCES = [subscribed, select_in_multi]
