"""Prints the table of results."""
from statistics import median

GROWTH_LIMIT = 2


def rate(results):
    return median(records / seconds for records, seconds, _ in results)


def ratio(ours, theirs):
    return median(rate([one]) / rate([other]) for one, other in zip(ours, theirs))


def report(rows, small, large):
    """`rows` has an interface, a job and, by size, the results of cantle and its peer. Returns the missed targets."""
    print(f"\nRatio is cantle's rate over its peer's, and CPU is the client's time per record, at {large:,} records.\n"
          f"Small is the ratio at {small:,}. Growth is the time per record at {large:,} over that at {small:,}.\n\n"
          f"{'Ratio':>7} {'Target':10} {'Interface':9} {'Job':16} {'cantle/s':>10} {'Peer/s':>10} {'CPU µs':>8} "
          f"{'Small':>7} {'Growth':>6} {'Peer':>6}")
    missed, growing = 0, []
    for interface, job, results in sorted(rows, key=lambda row: ratio(*row[2][large])):
        (ours, theirs), target = results[large], job.targets.get(interface)
        growth, peer_growth = (rate(before) / rate(after) for before, after in zip(results[small], results[large]))
        is_missed = bool(target) and ratio(ours, theirs) < target
        missed += is_missed
        cpu = median(seconds / records * 1e6 for records, _, seconds in ours)
        print(f"{ratio(ours, theirs):7.3f} {target or '':<4}{'missed' * is_missed:6} {interface:9} {job.name:16} "
              f"{rate(ours):10,.0f} {rate(theirs):10,.0f} {cpu:8.2f} {ratio(*results[small]):7.3f} {growth:6.2f} "
              f"{peer_growth:6.2f}  {job.text}")
        if growth > GROWTH_LIMIT:
            growing.append((growth, f"{interface} {job.name} (peer: {peer_growth:.1f})"))
    print(f"\nRows whose time per record grew more than {GROWTH_LIMIT} times: {len(growing)}")
    for growth, text in sorted(growing, reverse=True):
        print(f"{growth:7.1f} {text}")
    return missed
