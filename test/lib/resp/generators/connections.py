"""Connection and server commands."""
from replies import shape

TEMPLATES = "ping [V]; echo V; time"
TOP_LEVEL = """
client setname M; client getname; config get databases; info cluster; nonsense [M]
command getkeys mset,a,b,c,d|eval,x,1,k,v|zunionstore,d,2,a,b|ping,x; hello 4|x; auth a b c
"""
NORMALISE = {"time": shape}
