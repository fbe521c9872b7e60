"""Stands in for the package `pocketmesh` in tasks, so that modules which import it still load."""


class _Absent:
    def __init__(self, *_: object, **__: object) -> None:
        raise RuntimeError(
            'a task cannot use pocketmesh: put this code under `if __name__ == "__main__":`'
        )


def __getattr__(name: str) -> type:
    if name.startswith("_"):
        raise AttributeError(name)
    return _Absent
