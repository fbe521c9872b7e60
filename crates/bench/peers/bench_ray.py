"""Ray: one local cluster with as many single-core worker processes as asked."""

import os
import time

import ray

import harness
import works


@ray.remote(num_cpus=1, max_retries=3)
def task(kind, arg):
    return works.work(kind, arg)


@ray.remote(num_cpus=1)
def worker_pid():
    time.sleep(0.3)  # Occupies this worker, so that the next call waits for another to start.
    return os.getpid()


class Ray:
    name = f"ray {ray.__version__}"
    waits_for_workers = False

    def start(self, workers):
        ray.init(
            num_cpus=workers,
            include_dashboard=False,
            log_to_driver=False,
            logging_level="error",
            object_store_memory=3 << 30,
        )
        self.pids = ray.get([worker_pid.remote() for _ in range(workers)])

    def map(self, kind, args):
        return ray.get([task.remote(kind, arg) for arg in args])

    def victim(self):
        return min(self.pids)

    def stop(self):
        ray.shutdown()


if __name__ == "__main__":
    harness.main(Ray())
