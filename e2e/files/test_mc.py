"""MinIO's client on Underpin and on MinIO, and the guide on moving from MinIO."""

import json
import os
import subprocess

import pytest
import requests
from s3 import KEY, MIB, content
from test_object_lock import put
from users import succeed

COMPARED = """key size etag type status isDeleteMarker versionOrdinal metadata tagset permission
    objects mode legalhold validity enabled versioning Content-Type X-Amz-Meta-Team team
    X-Amz-Object-Lock-Mode X-Amz-Object-Lock-Legal-Hold""".split()
COMMANDS = """\
mb @
cp --recursive tree/ @/
cp --attr team=a --tags team=b tree/small @/tagged
pipe @/piped
ls @
ls --recursive @
stat @/tagged
stat @/missing
cat @/small
head -n 1 @/piped
du @
find @ --name *.txt
tag list @/tagged
tag remove @/tagged
cp @/small @/copy
mv @/copy @/moved
mirror --overwrite --remove tree @/mirror
diff tree @/mirror
anonymous set download @/www
anonymous get @/www
anonymous get @
GET www/a.txt
GET small
GET ?prefix=www
GET ?prefix=
anonymous set upload @/drop
PUT drop/new
anonymous set none @/www
GET www/a.txt
version enable @
version info @
rm @/small
ls --versions @/small
undo @/small
ilm rule add --expire-days 9 @
ilm rule rm --all --force @
rb @
rm --recursive --force --versions @/mirror
ls --recursive @
rb --force @
mb --with-lock @
retention set --default governance 3d @
retention info --default @
cp tree/small @/kept
retention info @/kept
legalhold set @/kept
legalhold info @/kept
rm --force --versions --bypass @/kept
legalhold clear @/kept
rm --force --versions @/kept
rb --force @
ls --versions @
retention clear @/kept
rm --force --versions @/kept
ls --versions @
rb @
"""


@pytest.fixture
def run(s3, minio, tmp_path):
    settings = {"MC_UPDATE": "off", "MC_CONFIG_DIR": str(tmp_path / "mc"), "AWS_CA_BUNDLE": ""}
    for name, side in [("old", minio), ("new", s3)]:
        settings[f"MC_HOST_{name}"] = side.meta.endpoint_url.replace("//", f"//{KEY[0]}:{KEY[1]}@")

    def run(program, *words, check=True):
        command = [os.environ["UNDERPIN_MC"] if program == "mc" else program, *words]
        options = {"env": os.environ | settings, "cwd": tmp_path, "capture_output": True}
        done = subprocess.run(command, input="one\ntwo\n", text=True, check=False, **options)
        assert done.returncode == 0 or not check, done
        return done

    return run


def comparable(value):
    if isinstance(value, dict):
        return {name: comparable(it) for name, it in value.items() if name in COMPARED}
    return value


def test_everyday_commands_give_the_same_results(s3, minio, bucket, run, tmp_path):
    def result(name, side, line):
        verb, *words = line.replace("@", f"{name}/{bucket}-mc").split()
        if verb.isupper():
            url = f"{side.meta.endpoint_url}/{bucket}-mc/{words[0]}".replace("/?", "?")
            return requests.request(verb, url).status_code
        done = run("mc", "--json", verb, *words, check=False)
        lines = done.stdout.replace(f"{name}/{bucket}", "").splitlines()
        shown = (comparable(json.loads(it)) if it.startswith("{") else it for it in lines)
        return done.returncode, sorted(json.dumps(it, sort_keys=True) for it in shown)

    (tmp_path / "tree/www").mkdir(parents=True)
    files = {"small": b"text", "www/a.txt": b"page", "a b+é": content(16_385)}
    for name, body in (files | {"large": content(17 * MIB)}).items():
        (tmp_path / "tree" / name).write_bytes(body)
    results = [
        (line, result("new", s3, line), result("old", minio, line))
        for line in COMMANDS.splitlines()
    ]
    for line, ours, theirs in results:
        print(line, ours, sep="\n  ")
        assert ours == theirs, line
    assert [it[1] for it in results if it[0][0].isupper()] == [200, 403, 200, 403, 200, 403]


def test_mc_adds_a_notification(s3, bucket, run):
    succeed("topic", "create", bucket)
    run("mc", "event", "add", f"new/{bucket}", f"arn:aws:sqs:::{bucket}", "--event", "put,delete")
    assert f"arn:aws:sqs:::{bucket}" in run("mc", "event", "list", f"new/{bucket}").stdout
    run("mc", "pipe", f"new/{bucket}/k")
    assert "ObjectCreated" in succeed("topic", "consume", bucket, "--follow", "--count", "1")


@pytest.mark.parametrize("tool", ["mc", "rclone"])
def test_the_guide_moves_a_bucket_from_minio(s3, minio, bucket, run, tool):
    name, bodies = f"{bucket}-m", {"a b/é": content(20_000), "large": content(17 * MIB), "0": b""}
    old, new = f"old/{name}", f"new/{name}"
    attributes = {"ContentType": "a/b", "CacheControl": "no-cache", "Metadata": {"team": "a"}}
    minio.create_bucket(Bucket=name, ObjectLockEnabledForBucket=True)
    for key, body in (bodies | {"deleted": b"x"}).items():
        put(minio, name, key, body=body, Tagging="t=1", **attributes)
    put(minio, name, "0", "GOVERNANCE", b"", Tagging="t=1", **attributes)
    run("mc", "anonymous", "set", "download", f"{old}/a b")
    run("mc", "ilm", "rule", "add", "--expire-days", "30", old)

    run("mc", "mb", "--with-lock", new)
    transfers = [
        ("anonymous get-json", "anonymous set-json settings.json"),
        ("ilm rule export", "ilm rule import"),
    ]
    for export, load in transfers:
        exported = run("mc", *export.split(), old).stdout
        run("sh", "-c", 'printf %s "$0" > settings.json', exported)
        run("sh", "-c", f'"$UNDERPIN_MC" {load} {new} < settings.json')
    for remote, side in [("old", minio), ("new", s3)]:
        settings = ["provider=Other", "env_auth=true", f"endpoint={side.meta.endpoint_url}"]
        run("rclone", "--config", "rclone.conf", "config", "create", remote, "s3", *settings)
    rclone, pair = ["rclone", "--config", "rclone.conf"], [f"old:{name}", f"new:{name}"]
    copy = {
        "mc": ["mc", "mirror", "--preserve", "--overwrite", "--remove", old, new],
        "rclone": [*rclone, "sync", "--metadata", *pair],
    }
    run(*copy[tool])
    minio.delete_object(Bucket=name, Key="deleted")
    bodies["late"] = b"late"
    put(minio, name, "late", body=b"late", Tagging="t=1", **attributes)
    run(*copy[tool])
    run(*rclone, "check", "--download", *pair)

    assert s3.list_objects_v2(Bucket=name)["KeyCount"] == len(bodies)
    for key, body in bodies.items():
        found = s3.get_object(Bucket=name, Key=key)
        locks = found.get("ObjectLockMode") == "GOVERNANCE"
        assert ("TagCount" in found, locks) == (tool == "mc", tool == "mc" and key == "0")
        assert found["Body"].read() == body and found["Metadata"]["team"] == "a"
        assert (found["ContentType"], found["CacheControl"]) == ("a/b", "no-cache")
    assert requests.get(f"{s3.meta.endpoint_url}/{name}/a b/é").content == bodies["a b/é"]
    rules = s3.get_bucket_lifecycle_configuration(Bucket=name)["Rules"]
    assert rules[0]["Expiration"]["Days"] == 30
