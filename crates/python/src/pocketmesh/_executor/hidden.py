"""Which hidden files stay here. The rule is that of crates/runtime/inputs/src/walk.rs."""

from pathlib import Path

_PARTS = {".zarray", ".zattrs", ".zgroup", ".zmetadata", ".libs", ".dylibs"}
"""Hidden names that are a part of their folder: Zarr's metadata, and the libraries of a wheel."""
_PACKAGE_FOLDERS = {"site-packages", "dist-packages", "node_modules"}
_SOFTWARE_MARKS = ("conda-meta", "Meta/package.rds")


def is_left_out(path: str) -> bool:
    """Whether a file or folder is hidden, and the files around it do not depend on it."""
    place = Path(path)
    if not place.name.startswith(".") or place.name in _PARTS:
        return False
    return not any(map(_is_software, (place.parent.resolve() / place.name).parents))


def _is_software(folder: Path) -> bool:
    has_mark = any((folder / mark).exists() for mark in _SOFTWARE_MARKS)
    return has_mark or folder.name in _PACKAGE_FOLDERS
