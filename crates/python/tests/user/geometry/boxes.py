from dataclasses import dataclass

import pocketmesh

from . import units


@dataclass
class Box:
    side: int


def grow(box):
    return Box(box.side * units.SCALE)


if __name__ == "__main__":
    from . import private

    print(private, pocketmesh)
