"""Celery: one prefork worker with a child for each core, and a Redis of its own on loopback."""

import os
import socket
import subprocess
import sys
import tempfile
import time

import celery
import psutil

import harness
import works


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as server:
        return server.getsockname()[1]


# The worker imports this file too, and must use the same port.
PORT = int(os.environ.get("BENCH_REDIS_PORT", 0)) or free_port()
URL = f"redis://127.0.0.1:{PORT}/0"
app = celery.Celery("bench_celery", broker=URL, backend=URL)
app.conf.update(
    task_serializer="pickle",
    result_serializer="pickle",
    accept_content=["pickle"],
    task_acks_late=True,
    task_reject_on_worker_lost=True,
    worker_prefetch_multiplier=4,
    broker_connection_retry_on_startup=True,
)


@app.task(name="work")
def task(kind, arg):
    return works.work(kind, arg)


class Celery:
    name = f"celery {celery.__version__} + redis"

    def start(self, workers):
        self.dir = tempfile.TemporaryDirectory()
        env = os.environ | {"BENCH_REDIS_PORT": str(PORT), "C_FORCE_ROOT": "1"}
        quiet = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
        redis = ["redis-server", "--port", str(PORT), "--bind", "127.0.0.1", "--save", ""]
        self.redis = subprocess.Popen(redis, cwd=self.dir.name, **quiet)
        time.sleep(1)
        worker = f"-m celery -A bench_celery worker -c {workers} -P prefork -l critical".split()
        self.worker = subprocess.Popen([sys.executable, *worker], env=env, cwd=works.HERE, **quiet)
        task.delay("noop", bytes(64)).get(timeout=60)

    def map(self, kind, args):
        results = [task.delay(kind, arg) for arg in args]
        return [result.get(timeout=600) for result in results]

    def victim(self):
        return psutil.Process(self.worker.pid).children()[0].pid

    def stop(self):
        for p in (self.worker, self.redis):
            p.terminate()
            p.wait()
        self.dir.cleanup()


if __name__ == "__main__":
    harness.main(Celery())
