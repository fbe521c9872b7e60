"""Dask distributed: a local cluster of single-thread worker processes, each under its nanny."""

import functools

import dask
import distributed

import harness
import works


class Dask:
    name = f"dask {distributed.__version__}"

    def start(self, workers):
        dask.config.set({"distributed.worker.daemon": True})
        self.cluster = distributed.LocalCluster(
            n_workers=workers,
            threads_per_worker=1,
            processes=True,
            dashboard_address=None,
            silence_logs=50,
        )
        self.client = distributed.Client(self.cluster)

    def map(self, kind, args):
        if kind == "data":  # As its manual advises for large arguments.
            args = self.client.scatter(args, hash=False)
        return self.client.gather(
            self.client.map(functools.partial(works.work, kind), args, pure=False)
        )

    def victim(self):
        return self.cluster.workers[0].pid

    def stop(self):
        self.client.close()
        self.cluster.close()


if __name__ == "__main__":
    harness.main(Dask())
