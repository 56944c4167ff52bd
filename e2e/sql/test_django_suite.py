"""Django's own tests. UNDERPIN_DJANGO is the folder of its unpacked source distribution."""

import os
import re
import subprocess
import sys
from pathlib import Path

from conftest import PORTS

SETTINGS = """
from django.db.backends.mysql.features import DatabaseFeatures

# Some of Django's models would otherwise use the collation of Esperanto.
DatabaseFeatures.test_collations = dict(
    ci="utf8mb4_general_ci", non_default="utf8mb4_unicode_520_ci", virtual="utf8mb4_unicode_520_ci"
)
server = dict(ENGINE="django.db.backends.mysql", HOST="127.0.0.1", PORT={port}, USER="root")
DATABASES = dict(
    default=dict(server, TEST=dict(NAME="django_default")),
    other=dict(server, TEST=dict(NAME="django_other")),
)
DEFAULT_AUTO_FIELD = "django.db.models.AutoField"
SECRET_KEY = "only for this test"
USE_TZ = False
"""
SUITES = """aggregation aggregation_regress annotations backends bulk_create composite_pk
    constraints dates datetimes db_functions delete delete_regress expressions expressions_case
    expressions_window extra_regress filtered_relation indexes inspectdb introspection lookup
    migrations.test_operations model_fields ordering queries raw_query schema timezones
    transactions update"""
# These need MyISAM or the collation latin1_general_cs.
UNSUPPORTED = {
    "test_ci_cs_db_collation",
    "test_get_storage_engine",
}


def test_only_the_tests_of_missing_features_fail(tmp_path):
    (tmp_path / "underpin_settings.py").write_text(SETTINGS.format(port=PORTS[0]))
    source = Path(os.environ["UNDERPIN_DJANGO"])
    path = os.pathsep.join([str(tmp_path), str(source), os.environ.get("PYTHONPATH", "")])
    options = ["--settings=underpin_settings", "--parallel=1", "--noinput"]
    output = subprocess.run(
        [sys.executable, source / "tests/runtests.py", *options, *SUITES.split()],
        env={**os.environ, "PYTHONPATH": path},
        capture_output=True,
        text=True,
        check=False,
    ).stderr
    assert set(re.findall(r"(?m)^(?:ERROR|FAIL): (\w+)", output)) == UNSUPPORTED, output
