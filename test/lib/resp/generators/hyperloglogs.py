"""HyperLogLog. Redis caches the count in the string, so the sketches are deleted before other commands read them."""
TEMPLATES = "pfcount K [K]"
SKETCHES = ["pf1", "pf2", "pf3"]
HEADER = b"HYLL\1\0\0\0\0\0\0\0\0\0\0\x80"


def counts(run):
    rng, commands = run.random, []
    for _ in range(6):
        key, size = rng.choice(SKETCHES), rng.choice([0, 1, 3, 30, 300, 2500 if run.large else 5])
        commands += [["pfadd", key, *(rng.randbytes(rng.randrange(20)) for _ in range(size))], ["pfcount", key],
                     [rng.choice(["pfcount", "pfmerge"]), *rng.sample(SKETCHES, rng.randint(1, 3))],
                     ["ttl", key], ["expire", key, run.ttls.pop()]]
    return commands + [["del", *SKETCHES]]


def encodings(run):
    start = run.random.randrange(10**9)
    return [["pfadd", "pf1", *range(start, start + 40)], ["pfadd", "pf2", *range(start + 9, start + 2500)],
            ["pfmerge", "pf3", "pf1"], ["mget", *SKETCHES], ["pfmerge", "pf3", "pf2"], ["get", "pf3"],
            ["pfcount", "pf3"], ["del", *SKETCHES]]


def invalid(_):
    commands = []
    for create, value in (("rpush", "x"), ("set", "x"), ("set", b"HYLL" + bytes(20)), ("set", HEADER + b"\0")):
        commands += [[create, "pf1", value], ["pfadd", "pf1", "a"], ["pfcount", "pf1"], ["pfcount", "pf2", "pf1"],
                     ["pfmerge", "pf2", "pf1"], ["del", *SKETCHES]]
    return commands


SEQUENCES = [counts, encodings, invalid]
