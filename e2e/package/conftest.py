"""UNDERPIN_PACKAGES is the folder that `cargo xtask package` has filled."""

import os
from pathlib import Path

import pytest


@pytest.fixture(scope="session")
def package():
    """Finds the file of SHA256SUMS whose name ends like this."""
    folder = Path(os.environ["UNDERPIN_PACKAGES"])
    names = (folder / "SHA256SUMS").read_text().split()[1::2]
    return lambda end: folder / next(name for name in names if name.endswith(end))
