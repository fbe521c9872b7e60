"""Python's own process pool: the floor that needs no system at all."""

import concurrent.futures as cf
import multiprocessing as mp
from functools import partial

import harness
import works


class Pool:
    name = "python process pool"

    def start(self, workers):
        self.pool = cf.ProcessPoolExecutor(workers, mp.get_context("spawn"))

    def map(self, kind, args):
        return list(self.pool.map(partial(works.work, kind), args))

    def stop(self):
        self.pool.shutdown()


if __name__ == "__main__":
    harness.main(Pool())
