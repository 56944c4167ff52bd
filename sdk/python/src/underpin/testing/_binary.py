"""Finds the `underpin` binary."""

import os
import shutil
import sysconfig

from underpin.testing._api import ClusterError


def find() -> str:
    """That of UNDERPIN_BIN, or else the one that the wheel has installed, or one on the PATH."""
    if named := os.environ.get("UNDERPIN_BIN"):
        if not (found := shutil.which(named)):
            raise ClusterError(f"UNDERPIN_BIN is {named!r}, which is no executable file")
        return found
    # The virtual environment need not be activated.
    schemes = [sysconfig.get_default_scheme(), sysconfig.get_preferred_scheme("user")]
    folders = [sysconfig.get_path("scripts", scheme) for scheme in schemes]
    if found := shutil.which("underpin", path=os.pathsep.join([*folders, *os.get_exec_path()])):
        return found
    raise ClusterError(
        "cannot find the program `underpin`; install the wheel that `cargo xtask package` makes, "
        "put the program on the PATH, or name it in UNDERPIN_BIN"
    )
