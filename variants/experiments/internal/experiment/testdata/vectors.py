"""Writes vectors.json, with assignments that are computed according to docs/format/assignment.md, without the Go code.

    python3 vectors.py > vectors.json      (Python 3, standard library only)
"""
import hashlib
import json

EXPERIMENTS = [("checkout", 10000), ("checkout", 2500), ("checkout-2", 10000), ("a.b:c", 9000), ("nobody", 0)]
UNITS = ["ada", "Ada", "o-1", "customer/00000042", "7", "naïve ☕", "a\0b", " ", "x" * 600] + ["unit-%d" % i for i in range(30)]


def variant(experiment, coverage, unit):
    digest = hashlib.sha256(experiment.encode() + b"\0" + unit.encode()).digest()
    if int.from_bytes(digest[4:8], "big") * 10000 // 2**32 >= coverage:
        return None
    return "control" if digest[0] < 128 else "candidate"


print(json.dumps(
    [{"experiment": e, "coverage": c, "units": {u: variant(e, c, u) for u in UNITS}} for e, c in EXPERIMENTS],
    ensure_ascii=False, indent=1))
