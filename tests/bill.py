#!/usr/bin/env python3
"""Reckons the bill of `rebound dev --market … -o json` anew, from its timeline and prices alone.

usage: bill.py FIGURES.json    exit 1 when it is not the same to the cent
"""
import json
import sys

HOUR, MINUTE = 3_600_000_000, 60_000_000


def price(steps, at):
    """What holds at an instant: the last step before it, or the first."""
    before = [usd for since, usd in steps if since <= at]
    return before[-1] if before else steps[0][1]


def cost(rate, us):
    """What a rate for an hour comes to. Each part of a bill is rounded up to a millionth of a USD."""
    return -(-rate * us // HOUR)


def runs(events):
    """When each machine ran: (from, to, was it taken back), one for each start."""
    lives = {}
    for event in events:
        what, at, life = event["what"], event["at_us"], lives.setdefault(event["machine"], [])
        if what == "running":
            life.append([at, None, False])
        elif what in ("ended", "taken", "stopped") and life and life[-1][1] is None:
            life[-1][1:] = [at, what == "taken"]
    return lives


def main(path):
    with open(path) as file:
        figures = json.load(file)
    prices, pools = figures["prices"], {}
    terms = prices["terms"]
    for event in figures["timeline"]:
        if event["machine"]:
            pools[event["machine"]] = event["pool"]
    timeline = sorted(figures["timeline"], key=lambda event: event["at_us"])
    ends = {e["machine"]: e["at_us"] for e in timeline if e["what"] in ("ended", "taken")}
    total = 0.0
    for machine, life in runs(timeline).items():
        if not machine:
            continue
        name, _, market = pools[machine].rpartition("/")
        most = prices["on_demand"][name + "/spot"]
        steps = [(at, min(usd, most)) for at, usd in prices["spot"][name + "/spot"]]
        if market != "spot":
            steps = [(0, most)]
        for at, (since, until, taken) in enumerate(life):
            if until is None or until <= since:
                continue  # it was ended before it ran
            billed = max(until, since + MINUTE)
            if at + 1 < len(life):  # it stood still until then
                total += cost(terms["volume"], max(0, life[at + 1][0] - until))
            elif ends.get(machine, until) > until:
                total += cost(terms["volume"], ends[machine] - until)
            free = taken and market == "spot" and terms["first_hour_free"] and until - since < HOUR
            cuts = [since] + [cut for cut, _ in steps if since < cut < billed] + [billed]
            for a, b in zip(cuts, cuts[1:]):
                total += sum(cost(rate, b - a) for rate in (terms["address"], terms["volume"], 0 if free else price(steps, a)))
    own, said = round(total / 1e6, 2), round(figures["cost_usd"], 2)
    print(f"{len(ends)} machines: {total / 1e6:.4f} USD; the run says {figures['cost_usd']:.4f}")
    # The run prints four decimals, so equal bills can round to different cents.
    return 0 if abs(own - said) < 0.005 or abs(total / 1e6 - figures["cost_usd"]) < 0.001 else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]))
