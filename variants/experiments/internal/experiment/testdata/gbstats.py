"""Writes gbstats.json, with inputs and the results of GrowthBook's gbstats 0.8.0 for them.

    python3 -m venv v && v/bin/pip install gbstats==0.8.0 numpy==1.26.4 scipy==1.17.1
    v/bin/python gbstats.py > gbstats.json

The Go tests read gbstats.json, and do not need Python. The random numbers have a fixed seed.
"""
import json
import os
import sys

# This file has the same name as the library, so Python must not search this folder for it.
sys.path = [p for p in sys.path if os.path.abspath(p) != os.path.dirname(os.path.abspath(__file__))]

import numpy as np
from gbstats.frequentist.tests import SequentialConfig, SequentialTwoSidedTTest
from gbstats.models.statistics import SampleMeanStatistic
from gbstats.utils import check_srm

random = np.random.default_rng(20260102)


def statistic(x):
    return SampleMeanStatistic(n=len(x), sum=float(x.sum()), sum_squares=float((x * x).sum()))


def sample(s):
    return {"units": s.n, "mean": s.mean, "variance": s.variance}


def differences():
    for n, m, factor in ((100, 120, 1.4), (800, 760, 0.9), (5000, 5100, 1.03), (40000, 40100, 1), (1000000, 999000, 1.01)):
        for control, candidate in (
            (random.gamma(2, 20, n), factor * random.gamma(2, 20, m)),  # revenue
            ((random.random(n) < 0.1) * 1.0, (random.random(m) < 0.1 * factor) * 1.0),  # a conversion, as the mean of 0 and 1
            (random.normal(-3, 9, n), factor * random.normal(-3, 9, m)),
        ):
            a, b = statistic(control), statistic(candidate)
            for alpha in (0.05, 0.05 / 3):
                test = SequentialTwoSidedTTest(a, b, SequentialConfig(difference_type="absolute", alpha=alpha, sequential_tuning_parameter=5000))
                result = test.compute_result()
                assert result.error_message is None, result.error_message
                yield {"control": sample(a), "candidate": sample(b), "alpha": alpha,
                       "want": {"value": float(result.expected), "low": float(result.ci[0]), "high": float(result.ci[1])}}


def ratios():
    for control, candidate in ((500, 500), (5100, 4900), (10300, 9700), (100, 160), (1, 0), (1000000, 1005000)):
        yield {"control": control, "candidate": candidate, "p": float(check_srm([control, candidate], [0.5, 0.5]))}


def lines(items):
    return "[\n" + ",\n".join(json.dumps(i) for i in items) + "]"


print('{"differences": ' + lines(differences()) + ',\n"ratios": ' + lines(ratios()) + "}")
