"""The wheel as a team gets it: in an empty virtual environment outside the checkout."""

import os
import shutil
import subprocess
import sys
import zipfile
from pathlib import Path

SHOP = Path(__file__).parents[2] / "examples/shop"


def run(*words, **options):
    done = subprocess.run(words, capture_output=True, text=True, timeout=1200, **options)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def test_the_checksums_match(package):
    assert run("sha256sum", "--check", "SHA256SUMS", cwd=package(".whl").parent).count("OK") == 5


def test_the_packages_have_the_licenses_of_the_dependencies(package):
    name = "THIRD-PARTY-LICENSES"
    assert any(it.endswith(name) for it in zipfile.ZipFile(package(".whl")).namelist())
    assert name in run("tar", "-tf", package(".tar.gz"))
    assert name in run("dpkg-deb", "--contents", package(".deb"))
    assert "ca-certificates" in run("dpkg-deb", "--field", package(".deb"), "Depends")


def test_the_shop_runs_and_passes_its_tests(package, tmp_path):
    shop, programs, temporary = tmp_path / "shop", tmp_path / "venv/bin", tmp_path / "tmp"
    shutil.copytree(SHOP, shop)
    temporary.mkdir()
    run(sys.executable, "-m", "venv", programs.parent)
    run(
        programs / "pip",
        "install",
        "--no-compile",
        package(".whl"),
        "-r",
        shop / "requirements.txt",
    )
    variables = {"PATH": os.defpath, "TMPDIR": temporary, "AWS_EC2_METADATA_DISABLED": "true"}
    assert "4 passed" in run(programs / "pytest", cwd=shop, env=variables)
    dev = [programs / "underpin", "dev", "--database", "shop", "--init", "init", "--"]
    printed = run(*dev, programs / "python", "shop.py", cwd=shop, env=variables)
    assert printed == "Invoice 1 for Ann: 2 x tea, 9.00 EUR\n"
    assert list(temporary.iterdir()) == []
