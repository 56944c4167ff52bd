"""Objects as lines, through the S3 API on the HTTP port."""

import gzip
import io
import json
import tempfile
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import IO, Any, cast
from urllib.parse import quote, unquote_plus
from xml.etree import ElementTree

from underpin.errors import NotFound, Refused
from underpin.jobs import _formats
from underpin.jobs.connection import Connection

_REQUEST_BYTES = 4 << 20
_COMPRESSED = (".gz", ".zst", ".zstd")


@dataclass(frozen=True)
class Piece:
    """The lines of an object that begin from `start` on and before `end`."""

    bucket: str
    key: str
    etag: str
    size: int
    start: int
    end: int

    def lines(self, connection: Connection, *, binary: bool = False) -> Iterator[bytes]:
        """Unless `binary` is set, an object's first piece fails if it has another format."""
        if self.start == 0 and not binary:
            self._ensure_lines(connection)
        stream = self._open(connection)
        offset = max(self.start - 1, 0)
        end = float("inf") if self.key.endswith(_COMPRESSED) else self.end
        if self.start > 0:
            offset += len(stream.readline())
        while offset < end and (line := stream.readline()):
            offset += len(line)
            yield line.removesuffix(b"\n")

    def _open(self, connection: Connection, request_bytes: int = _REQUEST_BYTES) -> IO[bytes]:
        stream = io.BufferedReader(_Stored(connection, self), request_bytes)
        if self.key.endswith(".gz"):
            return cast(IO[bytes], gzip.GzipFile(fileobj=stream))
        if self.key.endswith(_COMPRESSED):
            return io.BufferedReader(_Zstandard(stream, self))
        return stream

    def _ensure_lines(self, connection: Connection) -> None:
        head = self._open(connection, 16384).read(_formats.HEAD_BYTES)
        if name := _formats.recognise(self.key, head):
            raise Refused(
                f"s3://{self.bucket}/{self.key} holds {name} data, expected lines of text, which "
                "may be compressed in an object named *.gz or *.zst; convert it, or give --binary "
                "to `underpin job run` to read its bytes as lines"
            )

    def split(self, size: int) -> list["Piece"]:
        step = max(self.size, 1) if self.key.endswith(_COMPRESSED) else size
        starts = range(0, self.size, step)
        return [replace(self, start=start, end=min(start + step, self.size)) for start in starts]


class _Stored(io.RawIOBase):
    """An object from the byte before a piece on. Each read is a request of its own."""

    def __init__(self, connection: Connection, piece: Piece) -> None:
        self._connection, self._piece, self._offset = connection, piece, max(piece.start - 1, 0)

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        piece, start = self._piece, self._offset
        end = min(piece.size, start + min(len(buffer), abs(piece.end - start) + 16384))
        if end <= start:
            return 0
        headers = {"Range": f"bytes={start}-{end - 1}", "If-Match": piece.etag}
        data = self._connection.request("GET", path(piece.bucket, piece.key), None, headers)
        buffer[: len(data)] = data
        self._offset += len(data)
        return len(data)


class _Zstandard(io.RawIOBase):
    """Unpacks all frames. The library's own reader takes a truncated frame for the end."""

    def __init__(self, packed: IO[bytes], piece: Piece) -> None:
        import zstandard

        self._packed, self._piece, self._unpacked = packed, piece, io.BytesIO()
        self._decompressor = zstandard.ZstdDecompressor()
        self._frame = self._decompressor.decompressobj()

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        while not (count := self._unpacked.readinto(buffer)):
            following = self._frame.unused_data if self._frame.eof else b""
            # Little is taken at once, because four bytes can unpack to 128 KiB.
            packed = following or self._packed.read(2048)
            if not packed and self._frame.eof:
                return 0
            if not packed:
                raise Refused(f"s3://{self._piece.bucket}/{self._piece.key} is truncated")
            if self._frame.eof:
                self._frame = self._decompressor.decompressobj()
            self._unpacked = io.BytesIO(self._frame.decompress(packed))
        return count


def path(bucket: str, key: str = "") -> str:
    return f"/v1/files/s3/{quote(bucket, safe='')}" + (f"/{quote(key)}" if key else "")


def folder(key: str) -> str:
    return key if key == "" or key.endswith("/") else key + "/"


def listing(connection: Connection, bucket: str, prefix: str) -> Iterator[Piece]:
    query, token = f"?list-type=2&encoding-type=url&prefix={quote(prefix, safe='')}", ""
    while True:
        page = ElementTree.fromstring(connection.request("GET", path(bucket) + query + token))
        for entry in page.iterfind("{*}Contents"):
            key, etag, size = (entry.findtext("{*}" + it, "") for it in ("Key", "ETag", "Size"))
            yield Piece(bucket, unquote_plus(key), etag, int(size), 0, int(size))
        if not (following := page.findtext("{*}NextContinuationToken")):
            return
        token = f"&continuation-token={quote(following, safe='')}"


def inputs(connection: Connection, bucket: str, key: str) -> list[Piece]:
    """The object with this key, or else those in that folder whose names are not hidden."""
    first = next(listing(connection, bucket, key), None)
    if first and first.key == key != folder(key):
        return [first]

    def is_visible(piece: Piece) -> bool:
        names = piece.key.removeprefix(folder(key)).split("/")
        return names[-1] != "" and not any(name.startswith(("_", ".")) for name in names)

    found = list(filter(is_visible, listing(connection, bucket, folder(key))))
    if not found:
        raise NotFound(f"the input s3://{bucket}/{key} matches no object")
    return found


def as_in_hadoop(lines: Iterable[bytes], *, is_at_start: bool) -> Iterator[bytes]:
    """Ends lines at carriage returns too, and drops the byte-order mark of an object."""
    for number, line in enumerate(lines):
        text = line.removeprefix(b"\xef\xbb\xbf") if is_at_start and number == 0 else line
        yield from text.removesuffix(b"\r").split(b"\r")


def write_lines(connection: Connection, bucket: str, key: str, lines: Iterable[bytes]) -> int:
    """Writes an object through a temporary file, and returns the number of lines."""
    count = 0
    with tempfile.TemporaryFile() as file:
        for line in lines:
            file.write(line + b"\n")
            count += 1
        connection.request("PUT", path(bucket, key), file)
    return count


def rename(connection: Connection, bucket: str, keys: Sequence[tuple[str, str]]) -> None:
    """Renames all objects or none, and replaces nothing."""
    renames = [{"from": source, "to": target} for source, target in keys]
    body = json.dumps({"renames": renames, "overwrite": False}).encode()
    connection.request("POST", path(bucket) + "?renameObjects", body, repeatable=False)
