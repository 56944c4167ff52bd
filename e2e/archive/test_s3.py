"""An archive in a mock of Amazon's S3 and of its sources of credentials, all on loopback."""

import base64
import hashlib
import http.server
import json
import re
import threading
from datetime import UTC, datetime, timedelta
from urllib.parse import parse_qs, unquote, urlsplit

import pytest
from servers import Cluster, points


class Amazon(http.server.ThreadingHTTPServer):
    """Its bucket has Object Lock. Its credentials are about to expire, so each is used once."""

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_address[1]}"
        self.objects, self.issued, self.used, self.timed_out = {}, [], set(), set()
        threading.Thread(target=self.serve_forever, args=[0.02], daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()

    def issue(self, source):
        key = f"{source}{len(self.issued)}"
        self.issued.append(key)
        ends = (datetime.now(UTC) + timedelta(seconds=60)).strftime("%Y-%m-%dT%H:%M:%SZ")
        return {"AccessKeyId": key, "SecretAccessKey": "mock", "Token": key, "Expiration": ends}


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def log_message(self, *_):
        pass

    def serve(self):
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        url = urlsplit(self.path)
        is_s3 = url.path.startswith("/locked")
        status, answer = self.s3(url, body) if is_s3 else (200, self.credentials(url.path))
        answer = answer.encode() if isinstance(answer, str) else answer
        self.send_response(status)
        self.send_header("content-length", len(answer))
        self.end_headers()
        self.wfile.write(answer)

    do_GET = do_PUT = do_POST = do_DELETE = serve

    def credentials(self, path):
        if path.startswith("/sts"):
            keys = self.server.issue("STS")
            keys["SessionToken"] = keys.pop("Token")
            fields = "".join(f"<{name}>{value}</{name}>" for name, value in keys.items())
            name = "AssumeRoleWithWebIdentity"
            result = f"<{name}Result><Credentials>{fields}</Credentials></{name}Result>"
            return f"<{name}Response>{result}</{name}Response>"
        if path == "/container":
            return json.dumps(self.server.issue("CONTAINER"))
        if path.endswith("/security-credentials/role"):
            return json.dumps({"Code": "Success"} | self.server.issue("INSTANCE"))
        return "role"

    def s3(self, url, body):
        server, name = self.server, unquote(url.path.removeprefix("/locked/"))
        key = re.search(r"Credential=(\w+)/", self.headers["authorization"])[1]
        if key not in server.issued or self.headers["x-amz-security-token"] != key:
            return 403, "<Error><Code>InvalidAccessKeyId</Code></Error>"
        server.used.add(key)
        if self.command == "PUT":
            if self.headers["content-md5"] != base64.b64encode(hashlib.md5(body).digest()).decode():
                return 400, "<Error><Code>InvalidRequest</Code></Error>"
            if name.startswith("points/") and name not in server.timed_out:
                server.timed_out.add(name)
                return 400, "<Error><Code>RequestTimeout</Code></Error>"
            server.objects[name] = body
            return 200, ""
        if prefix := parse_qs(url.query).get("prefix"):
            keys = [f"<Key>{it}</Key>" for it in server.objects if it.startswith(prefix[0])]
            return 200, f"<ListBucketResult>{''.join(keys)}</ListBucketResult>"
        if name not in server.objects:
            return 404, "<Error><Code>NoSuchKey</Code></Error>"
        first, last = re.findall(r"\d+", self.headers.get("range", f"0-{1 << 40}"))
        return 200, server.objects[name][int(first) : int(last) + 1]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("s3")) as cluster:
        yield cluster


@pytest.mark.parametrize("source", ["STS", "CONTAINER", "INSTANCE"])
def test_a_role_is_renewed_uploads_have_checksums_and_timeouts_are_repeated(
    cluster, tmp_path, source
):
    (tmp_path / "token").write_text("a pod's token")
    with Amazon() as amazon:
        env = {
            "HOME": str(tmp_path),
            "AWS_REGION": "eu-west-1",
            "AWS_ENDPOINT_URL_S3": amazon.url,
            "AWS_ENDPOINT_URL_STS": f"{amazon.url}/sts",
            "AWS_EC2_METADATA_SERVICE_ENDPOINT": amazon.url,
            "AWS_EC2_METADATA_DISABLED": str(source != "INSTANCE").lower(),
        }
        env |= {
            "STS": {
                "AWS_ROLE_ARN": "arn:aws:iam::123456789012:role/archiver",
                "AWS_WEB_IDENTITY_TOKEN_FILE": str(tmp_path / "token"),
            },
            "CONTAINER": {"AWS_CONTAINER_CREDENTIALS_FULL_URI": f"{amazon.url}/container"},
            "INSTANCE": {},
        }[source]
        run = ["archive", "run", "s3://locked", "--once"]
        assert "needs an encryption key" in cluster.run(*run, env=env, code=2)
        assert not amazon.objects
        cluster.run(*run, "--unencrypted", env=env)
        assert len(amazon.used) > 1 and all(key.startswith(source) for key in amazon.used)
        assert amazon.timed_out == {"points/000000000001"}
        assert len(points("s3://locked", env=env)) == 1
        if source == "STS":
            # An archive that exists needs no flag.
            cluster.run(*run, env=env)
        if source == "INSTANCE":
            env["AWS_EC2_METADATA_DISABLED"] = "true"
            assert "no credentials for S3" in cluster.run(*run, env=env, code=4)
