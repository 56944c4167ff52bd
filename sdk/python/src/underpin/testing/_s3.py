"""Requests to a node's S3 port. The HTTP API does not tell the content type of an object."""

import hashlib
import hmac
import time
from collections.abc import Mapping
from http.client import HTTPMessage
from urllib.parse import quote, urlencode, urlsplit

from underpin.testing._api import Api


class S3:
    def __init__(self, environment: Mapping[str, str]) -> None:
        self._environment = environment
        self._host = urlsplit(environment["AWS_ENDPOINT_URL"]).netloc

    def send(
        self,
        method: str,
        resource: str,
        query: Mapping[str, str] | None = None,
        body: bytes = b"",
        headers: Mapping[str, str] | None = None,
    ) -> tuple[bytes, HTTPMessage]:
        """Sends a request for `BUCKET` or `BUCKET/KEY`, with Signature Version 4."""
        path = "/" + quote(resource)
        parameters = urlencode(sorted((query or {}).items()), quote_via=quote)
        now, payload = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime()), _sha256(body)
        own = {"host": self._host, "x-amz-date": now, "x-amz-content-sha256": payload}
        signed = dict(
            sorted({name.lower(): it for name, it in {**(headers or {}), **own}.items()}.items())
        )
        lines = [f"{name}:{' '.join(value.split())}" for name, value in signed.items()]
        names = ";".join(signed)
        request = "\n".join([method, path, parameters, *lines, "", names, payload])
        scope = f"{now[:8]}/{self._environment['AWS_REGION']}/s3/aws4_request"
        text = f"AWS4-HMAC-SHA256\n{now}\n{scope}\n{_sha256(request.encode('latin-1'))}"
        signature = f"AWS4{self._environment['AWS_SECRET_ACCESS_KEY']}".encode()
        for part in [*scope.split("/"), text]:
            signature = hmac.digest(signature, part.encode(), "sha256")
        signed["authorization"] = (
            f"AWS4-HMAC-SHA256 Credential={self._environment['AWS_ACCESS_KEY_ID']}/{scope}, "
            f"SignedHeaders={names}, Signature={signature.hex()}"
        )
        return Api(self._host).send(method, f"{path}?{parameters}", body, signed)


def _sha256(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()
