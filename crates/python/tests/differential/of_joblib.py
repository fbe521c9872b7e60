"""Workloads that use only joblib and the standard library."""

import calendar
import dataclasses
import datetime
import difflib
import enum
import functools
import hashlib
import heapq
import itertools
import json
import math
import random
import re
import statistics
import zlib
from collections import Counter, defaultdict, deque, namedtuple
from decimal import ROUND_HALF_EVEN, Decimal
from fractions import Fraction

from joblib import Parallel, delayed

_Fit = namedtuple("_Fit", "slope intercept correlation")


@dataclasses.dataclass(frozen=True)
class _Desk:
    arrivals: float
    service: float
    customers: int = 20_000


@dataclasses.dataclass
class _Waits:
    desk: _Desk
    mean: float
    deciles: list


class _Hand(enum.Enum):
    NOTHING = 1
    PAIR = 2
    TRIPLE = 3
    FOUR = 4


class _Trie:
    def __init__(self):
        self.children = {}
        self.count = 0

    def add(self, word):
        node = self
        for letter in word:
            if letter not in node.children:
                node.children[letter] = _Trie()
            node = node.children[letter]
            node.count += 1


class _Overdrawn(Exception):
    pass


def _words(seed, count):
    rng = random.Random(seed)
    syllables = ["ka", "lo", "mi", "ren", "tu", "sé", "vor", "an", "ß", "qui"]
    vocabulary = ["".join(rng.choices(syllables, k=rng.randint(1, 4))) for _ in range(2_000)]
    return rng.choices(vocabulary, [1 / rank for rank in range(1, 2_001)], k=count)


def _roads(seed, towns):
    rng = random.Random(seed)
    return {
        town: [(rng.randrange(towns), rng.randint(1, 90)) for _ in range(4)]
        for town in range(towns)
    }


def _distances(roads, start):
    settled, frontier = {}, [(0, start)]
    while frontier:
        distance, town = heapq.heappop(frontier)
        if town not in settled:
            settled[town] = distance
            for neighbour, length in roads[town]:
                heapq.heappush(frontier, (distance + length, neighbour))
    return settled


def _simpson(function, low, high, *, steps=20_000):
    width = (high - low) / steps
    inner = math.fsum((4 if i % 2 else 2) * function(low + i * width) for i in range(1, steps))
    return (function(low) + inner + function(high)) * width / 3


def word_frequencies():
    chapters = [" ".join(_words(seed, 20_000)).title() for seed in range(4)]

    def counted(text):
        return Counter(re.findall(r"\w+", text.casefold()))

    counts = Parallel()(delayed(counted)(chapter) for chapter in chapters)
    return sum(counts, Counter()).most_common(50)


def bytes_served_by_status():
    rng = random.Random(1)
    lines = [
        f"GET /item/{rng.randrange(500)} {rng.choice([200, 200, 304, 404])} {rng.randrange(9_000)}"
        for _ in range(40_000)
    ]
    pattern = re.compile(r"\w+ \S+ (?P<status>\d{3}) (?P<size>\d+)")

    def totals(part):
        served = defaultdict(int)
        for match in map(pattern.fullmatch, part):
            served[match["status"]] += int(match["size"])
        return served

    return Parallel()(delayed(totals)(lines[start::4]) for start in range(4))


def spelling_suggestions():
    dictionary = sorted(set(_words(2, 10_000)))
    suggest = functools.partial(difflib.get_close_matches, possibilities=dictionary, cutoff=0.7)
    typos = ["kalomy", "renvorr", "tuseka", "quiann", "zzz"]
    suggestions = Parallel()(delayed(suggest)(typo, n=4) for typo in typos)
    return dict(zip(typos, suggestions, strict=True))


def waits_at_a_desk():
    def simulated(desk, seed):
        rng, wait, waits = random.Random(seed), 0.0, []
        for _ in range(desk.customers):
            wait = max(0.0, wait + rng.expovariate(desk.service) - rng.expovariate(desk.arrivals))
            waits.append(wait)
        return _Waits(desk, statistics.fmean(waits), statistics.quantiles(waits, n=10))

    desks = [_Desk(arrivals, service=1.0) for arrivals in (0.3, 0.5, 0.7, 0.9)]
    return Parallel()(delayed(simulated)(desk, seed=3) for desk in desks)


def kinds_of_dealt_hands():
    deck = list(itertools.product("23456789TJQKA", "♠♥♦♣"))

    def dealt(seed):
        rng, kinds = random.Random(seed), Counter()
        for _ in range(4_000):
            ranks = Counter(rank for rank, _ in rng.sample(deck, 5))
            kinds[_Hand(max(ranks.values()))] += 1
        return kinds

    return Parallel()(delayed(dealt)(seed) for seed in range(4))


def shortest_distances_between_towns():
    roads = _roads(4, towns=4_000)
    depots = [0, 17, 900, 3_999]
    reached = Parallel()(delayed(_distances)(roads, depot) for depot in depots)
    return {town: min(each.get(town, math.inf) for each in reached) for town in roads}


def towns_within_three_roads():
    roads = _roads(5, towns=5_000)

    def nearby(start):
        seen, queue = {start}, deque([(start, 0)])
        while queue:
            town, hops = queue.popleft()
            if hops < 3:
                fresh = {neighbour for neighbour, _ in roads[town]} - seen
                seen |= fresh
                queue.extend((neighbour, hops + 1) for neighbour in fresh)
        return seen

    return Parallel()(delayed(nearby)(start) for start in range(6))


def last_working_days_of_months():
    def paydays(year):
        days = []
        for month in range(1, 13):
            day = datetime.date(year, month, calendar.monthrange(year, month)[1])
            while day.weekday() >= calendar.SATURDAY:
                day -= datetime.timedelta(days=1)
            days.append((day, day.strftime("%a %d %b"), day.isocalendar().week))
        return days

    return Parallel()(delayed(paydays)(year) for year in (1969, 2000, 2024, 2038, 2100))


def repayments_of_a_mortgage():
    def schedule(debt, yearly, months=360):
        rate, cent, rows = yearly / 12, Decimal("0.01"), []
        payment = (debt * rate / (1 - (1 + rate) ** -months)).quantize(cent)
        for _ in range(months):
            interest = (debt * rate).quantize(cent, rounding=ROUND_HALF_EVEN)
            debt -= payment - interest
            rows.append((interest, debt))
        return payment, rows

    rates = map(Decimal, ["0.019", "0.0345", "0.0625"])
    return Parallel()(delayed(schedule)(Decimal(320_000), yearly=rate) for rate in rates)


def exact_odds_of_a_shared_birthday():
    def odds(people):
        return 1 - Fraction(math.perm(365, people), 365**people)

    exact = Parallel()(delayed(odds)(people) for people in (2, 10, 23, 57, 200))
    return [(chance, float(chance), chance.limit_denominator(1_000)) for chance in exact]


def counts_of_prefixes():
    def indexed(words):
        trie = _Trie()
        for word in words:
            trie.add(word)
        return trie

    tries = Parallel()(delayed(indexed)(_words(seed, 8_000)) for seed in range(3))
    return [
        {letter: node.count for letter, node in trie.children["k"].children["a"].children.items()}
        for trie in tries
    ]


def integrals_of_closures():
    def damped(decay):
        return lambda x: math.exp(-decay * x) * math.cos(3 * x)

    curves = [damped(decay) for decay in (0.1, 0.5, 2.0)] + [math.erf, math.log1p]
    return Parallel()(delayed(_simpson)(curve, 0, high=5, steps=30_000) for curve in curves)


def running_count_of_primes():
    def primes_between(low, high):
        sieve = bytearray([1]) * (high - low)
        for factor in range(2, math.isqrt(high) + 1):
            first = max(factor * factor, -(-low // factor) * factor) - low
            sieve[first::factor] = bytes(len(range(first, high - low, factor)))
        return sum(sieve)

    edges = itertools.pairwise(range(2, 1_500_003, 250_000))
    counts = Parallel(return_as="generator")(delayed(primes_between)(*pair) for pair in edges)
    return list(itertools.accumulate(counts))


def longest_collatz_chains():
    def longest(starts):
        @functools.cache
        def steps(n):
            return 0 if n == 1 else 1 + steps(3 * n + 1 if n % 2 else n // 2)

        return max((steps(n), n) for n in starts)

    blocks = [range(low, low + 5_000) for low in range(1, 20_000, 5_000)]
    found = Parallel(return_as="generator_unordered")(delayed(longest)(block) for block in blocks)
    return sorted(found)


def variance_in_two_passes():
    rng = random.Random(6)
    parts = [[rng.gauss(170, 9) for _ in range(30_000)] for _ in range(4)]
    count = sum(map(len, parts))
    with Parallel() as parallel:
        mean = sum(parallel(delayed(math.fsum)(part) for part in parts)) / count
        squares = parallel(
            delayed(lambda values: sum((x - mean) ** 2 for x in values))(part) for part in parts
        )
    return mean, sum(squares) / (count - 1)


def lines_through_noisy_points():
    def fitted(*, slope, noise, seed=7):
        rng = random.Random(seed)
        xs = [rng.uniform(0, 10) for _ in range(10_000)]
        ys = [4 + slope * x + rng.gauss(0, noise) for x in xs]
        return _Fit(*statistics.linear_regression(xs, ys), statistics.correlation(xs, ys))

    grid = [{"slope": slope, "noise": noise} for slope in (-1, 2.5) for noise in (0.5, 5, 20)]
    return Parallel(batch_size=2)(delayed(fitted)(**settings) for settings in grid)


def checksums_of_json_records():
    def packed(seed):
        words = _words(seed, 5_000)
        records = [{"id": i, "name": word, "share": i / 7} for i, word in enumerate(words)]
        data = json.dumps(records, sort_keys=True, ensure_ascii=False).encode()
        restored = json.loads(zlib.decompress(zlib.compress(data)))
        return hashlib.sha256(data).digest(), zlib.crc32(data), restored[-3:]

    return Parallel()(delayed(packed)(seed) for seed in range(4))


def first_overdraft_of_the_accounts():
    def closing(name, movements):
        for day, balance in enumerate(itertools.accumulate(movements)):
            if balance < 0:
                raise _Overdrawn(name, day, balance)
        return balance

    # Only one account fails, so the error does not depend on which call ends first.
    accounts = {"rent": [900, -850], "travel": [300, -120, -260, 500], "savings": [50] * 12}
    try:
        return Parallel()(delayed(closing)(*account) for account in accounts.items())
    except _Overdrawn as error:
        return error.args
