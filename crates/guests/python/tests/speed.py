"""speed.py NAME: one workload, for timing from outside. The sandbox's own clock counts fuel."""

import json
import random
import re
import sys


def nothing():
    return 0


def collatz():
    steps = 0
    for n in range(1, 100_000):
        while n != 1:
            n = 3 * n + 1 if n % 2 else n // 2
            steps += 1
    return steps


def monte_carlo():
    draw = random.Random(1).random
    return sum(draw() ** 2 + draw() ** 2 < 1 for _ in range(4_000_000))


def text():
    rows = [{"id": n, "name": f"row {n}", "tags": ["a", "b"]} for n in range(1000)]
    texts = (json.dumps(json.loads(json.dumps(rows))) for _ in range(400))
    return sum(len(re.findall(r"row \d+", each)) for each in texts)


def walks():
    import numpy as np

    rng = np.random.default_rng(1)
    return sum(np.exp(rng.normal(0, 0.001, 100_000).cumsum()).mean() for _ in range(400))


def fourier():
    import numpy as np

    x = np.random.default_rng(1).random(65_536)
    return sum(np.fft.irfft(np.fft.rfft(x))[0] for _ in range(500))


def sort():
    import numpy as np

    x = np.random.default_rng(1).random(100_000)
    return sum(np.sort(x)[0] for _ in range(200))


def products():
    import numpy as np

    x = np.random.default_rng(1).random((500, 500))
    return sum((x @ x)[0, 0] for _ in range(10))


print(globals()[sys.argv[1]]())
