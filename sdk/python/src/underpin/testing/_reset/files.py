"""S3's buckets and objects."""

import base64
import hashlib
from collections.abc import Iterator
from typing import NamedTuple
from xml.etree import ElementTree
from xml.etree.ElementTree import Element, SubElement

from underpin.testing._api import ClusterError
from underpin.testing._s3 import S3

_KEPT_HEADERS = ("content-", "cache-control", "expires", "x-amz-meta-")


class _Version(NamedTuple):
    key: str
    id: str
    etag: str
    modified: str


class Files:
    def __init__(self, s3: S3) -> None:
        self._s3 = s3
        self._versions = {bucket: self._list(bucket) for bucket in self._buckets()}
        self._objects = {
            bucket: {it.key: self._download(bucket, it.key) for it in _current(versions)}
            for bucket, versions in self._versions.items()
        }

    def restore(self) -> None:
        found = self._buckets()
        for bucket in found - self._versions.keys():
            self._abort_uploads(bucket)
            self._delete(bucket, list(self._list(bucket)))
            self._s3.send("DELETE", bucket)
        for bucket, recorded in self._versions.items():
            if bucket not in found:
                self._s3.send("PUT", bucket)
            self._abort_uploads(bucket)
            versions = self._list(bucket)
            self._delete(bucket, list(versions.keys() - recorded.keys()))
            lost = [it.key for it in _current(recorded) if it not in versions]
            for key in lost:
                self._s3.send("PUT", f"{bucket}/{key}", {}, *self._objects[bucket][key])
            if lost:
                self._versions[bucket] = self._list(bucket)

    def _buckets(self) -> set[str]:
        return {_text(it, "Name") for it in self._get("", {}).iterfind("{*}Buckets/{*}Bucket")}

    def _list(self, bucket: str) -> dict[_Version, bool]:
        """All versions and delete markers, and whether each is the current object of its key."""
        versions = {}
        for page in self._pages(bucket, "versions", "version-id-marker", "NextVersionIdMarker"):
            for it in [*page.iterfind("{*}Version"), *page.iterfind("{*}DeleteMarker")]:
                fields = (_text(it, name) for name in ("Key", "VersionId", "ETag", "LastModified"))
                is_current = it.tag.endswith("Version") and _text(it, "IsLatest") == "true"
                versions[_Version(*fields)] = is_current
        return versions

    def _download(self, bucket: str, key: str) -> tuple[bytes, dict[str, str]]:
        body, headers = self._s3.send("GET", f"{bucket}/{key}")
        return body, {k: v for k, v in headers.items() if k.lower().startswith(_KEPT_HEADERS)}

    def _delete(self, bucket: str, versions: list[_Version]) -> None:
        for start in range(0, len(versions), 1000):
            request = Element("Delete")
            for version in versions[start : start + 1000]:
                entry = SubElement(request, "Object")
                SubElement(entry, "Key").text = version.key
                SubElement(entry, "VersionId").text = version.id
            body = ElementTree.tostring(request, encoding="unicode").encode()
            digest = base64.b64encode(hashlib.md5(body, usedforsecurity=False).digest()).decode()
            headers = {"Content-MD5": digest, "x-amz-bypass-governance-retention": "true"}
            answer, _ = self._s3.send("POST", bucket, {"delete": ""}, body, headers)
            if (error := ElementTree.fromstring(answer).find("{*}Error")) is not None:
                key, why = _text(error, "Key"), _text(error, "Message")
                raise ClusterError(f"cannot delete s3://{bucket}/{key}: {why}")

    def _abort_uploads(self, bucket: str) -> None:
        for page in self._pages(bucket, "uploads", "upload-id-marker", "NextUploadIdMarker"):
            for it in page.iterfind("{*}Upload"):
                query = {"uploadId": _text(it, "UploadId")}
                self._s3.send("DELETE", f"{bucket}/{_text(it, 'Key')}", query)

    def _pages(self, bucket: str, listing: str, marker: str, field: str) -> Iterator[Element]:
        page = self._get(bucket, {listing: ""})
        yield page
        while _text(page, "IsTruncated") == "true":
            markers = {"key-marker": _text(page, "NextKeyMarker"), marker: _text(page, field)}
            page = self._get(bucket, {listing: "", **markers})
            yield page

    def _get(self, bucket: str, query: dict[str, str]) -> Element:
        return ElementTree.fromstring(self._s3.send("GET", bucket, query)[0])


def _current(versions: dict[_Version, bool]) -> list[_Version]:
    return [version for version, is_current in versions.items() if is_current]


def _text(element: Element, name: str) -> str:
    return element.findtext("{*}" + name, "")
