"""`flower.py DATA HOLDERS ROUNDS [SHARE]`: the server or a client for bench_studies.py."""

import gzip
import os
import sys
from pathlib import Path

os.environ |= {
    "FLWR_TELEMETRY_ENABLED": "0",
    "FLWR_LOG_LEVEL": "ERROR",
    "OPENBLAS_NUM_THREADS": "1",
}

import flwr  # noqa: E402
import numpy as np  # noqa: E402

ADDRESS = "11.0.0.1:8080"
DICE = np.random.default_rng()
HOLDERS, ROUNDS = map(int, sys.argv[2:4])
IS_CLIENT = len(sys.argv) > 4


def read(kind, header, width):
    file = Path(sys.argv[1], f"{'train' if IS_CLIENT else 't10k'}-{kind}-ubyte.gz")
    rows = np.frombuffer(gzip.decompress(file.read_bytes())[header:], "u1").reshape(-1, width)
    return rows[int(sys.argv[4]) :: HOLDERS].copy() if IS_CLIENT else rows


PIXELS, LABELS = read("images-idx3", 16, 784), read("labels-idx1", 8, 1)


def layers(model, rows):
    inputs = PIXELS[rows] * np.float32(1 / 255)
    hidden = np.maximum(0, inputs @ model[0] + model[1])
    return inputs, hidden, hidden @ model[2] + model[3]


class Client(flwr.client.NumPyClient):
    def fit(self, model, _):
        for rows in np.array_split(DICE.permutation(len(LABELS)), len(LABELS) // 32):
            inputs, hidden, logits = layers(model, rows)
            odds = np.exp(logits - logits.max(1)[:, None])
            outer = (odds / odds.sum(1)[:, None] - (LABELS[rows] == np.arange(10))) * (0.05 / 32)
            inner = outer @ model[2].T * (hidden > 0)
            for part, step in zip(
                model, [inputs.T @ inner, inner.sum(0), hidden.T @ outer, outer.sum(0)], strict=True
            ):
                part -= step
        return model, len(LABELS), {}


def score(number, model, _):
    if number:
        print("accuracy", np.mean(layers(model, ...)[2].argmax(1) == LABELS[:, 0]), flush=True)


if IS_CLIENT:
    flwr.client.start_client(server_address=ADDRESS, client=Client().to_client())
else:
    first = [
        part.astype("f4")
        for shape in [(784, 64), (64, 10)]
        for part in (DICE.standard_normal(shape) * np.sqrt(2 / shape[0]), np.zeros(shape[1]))
    ]
    strategy = flwr.server.strategy.FedAvg(
        initial_parameters=flwr.common.ndarrays_to_parameters(first),
        evaluate_fn=score,
        fraction_evaluate=0,
        min_available_clients=HOLDERS,
        min_fit_clients=HOLDERS,
    )
    flwr.server.start_server(
        server_address=ADDRESS, config=flwr.server.ServerConfig(ROUNDS), strategy=strategy
    )
