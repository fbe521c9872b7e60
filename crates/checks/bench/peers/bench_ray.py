"""Ray: one local cluster with as many single-core worker processes as asked.

Each task is a remote call. With the variable BATCHES, each worker gets about that many calls
instead, which Ray's manual advises for short tasks.
"""

import math
import os
import time

import harness
import local_ray
import works
from local_ray import ray

BATCHES = int(os.environ.get("BATCHES", 0))


@ray.remote(num_cpus=1, max_retries=3)
def task(kind, arg):
    return works.work(kind, arg)


@ray.remote(num_cpus=1, max_retries=3)
def batch(kind, args):
    return [works.work(kind, arg) for arg in args]


@ray.remote(num_cpus=1)
def worker_pid():
    time.sleep(0.3)  # Occupies this worker, so that the next call waits for another to start.
    return os.getpid()


class Ray:
    name = f"ray {ray.__version__}"
    waits_for_workers = False

    def start(self, workers):
        local_ray.start(workers, log_to_driver=False, object_store_memory=3 << 30)
        self.pids = ray.get([worker_pid.remote() for _ in range(workers)])

    def map(self, kind, args):
        if not BATCHES:
            return ray.get([task.remote(kind, arg) for arg in args])
        size = math.ceil(len(args) / (BATCHES * len(self.pids)))
        calls = [batch.remote(kind, args[at : at + size]) for at in range(0, len(args), size)]
        return [output for outputs in ray.get(calls) for output in outputs]

    def victim(self):
        return min(self.pids)

    def stop(self):
        ray.shutdown()


if __name__ == "__main__":
    harness.main(Ray())
