"""A backup folder under a prefix of an S3 bucket.

boto3 finds the endpoint, the region and the credentials in its usual places, and repeats failed
requests. An object appears whole or not at all. Large files go up in parts and come down in ranges,
so memory is bounded and a broken connection costs one part.
"""

import base64
import hashlib
import io
import re
from collections.abc import Collection, Iterator
from contextlib import contextmanager, suppress
from typing import Any, BinaryIO

import boto3
from botocore import exceptions
from botocore.config import Config

from phantomdb.base.errors import PhantomError, UsageError, by_sqlstate
from phantomdb.base.prefixes import common_prefix
from phantomdb.tools.backup.leases import Lease, ObjectVersion
from phantomdb.tools.backup.storage import MissingFile, Upload

#: The size of a range, and of an upload's parts. Some servers require parts of equal size.
PART_BYTES = 8 << 20
#: Names in one page of a listing, and in one request to delete.
PAGE_NAMES = 1_000
_RANGE_ATTEMPTS = 4
_LOCK_BYTES_MAX = 1_024
_URL = re.compile(r"s3://([a-zA-Z0-9._-]+)(?:/(.*))?", re.IGNORECASE)
_BROKEN = (exceptions.ConnectionError, exceptions.HTTPClientError, exceptions.IncompleteReadError)
_CONDITION_FAILED = ("PreconditionFailed", "ConditionalRequestConflict", "NoSuchKey")
_TRANSIENT = ("RequestTimeout", "SlowDown", "TooManyRequests")
_SERVER_ERROR = 500
_SETTINGS_HINT = "Check AWS_ENDPOINT_URL, AWS_DEFAULT_REGION and the credentials."


class Bucket:
    """A `Storage` at `s3://BUCKET/PREFIX`. The bucket must exist."""

    readers = 16

    def __init__(self, url: str) -> None:
        if not (parts := _URL.fullmatch(url)):
            raise UsageError(f"{url!r} is not a valid URL", hint="Write it as s3://BUCKET/PREFIX.")
        self._bucket = parts[1]
        self._prefix = "".join(f"{segment}/" for segment in (parts[2] or "").split("/") if segment)
        self._leases: list[Lease] = []
        #: Whether `If-Match` carries an ETag in quotes. Some versions of Ceph match only bare ones.
        self._quotes_tags = True
        config = Config(
            connect_timeout=10,
            read_timeout=60,
            retries={"mode": "standard"},
            max_pool_connections=2 * self.readers,
            # Not every server has S3's newer checksums, and manifests have their own.
            request_checksum_calculation="when_required",
            response_checksum_validation="when_required",
        )
        try:
            self._client = boto3.Session().client("s3", config=config)
        except (exceptions.BotoCoreError, ValueError) as error:
            raise UsageError(f"{self.path()}: {error}", hint=_SETTINGS_HINT) from error
        for operation in ("PutObject", "UploadPart", "DeleteObjects"):
            self._client.meta.events.register(f"before-call.s3.{operation}", _add_md5)

    def path(self, name: str = "") -> str:
        """Return the URL of an object, or of the prefix."""
        return f"s3://{self._bucket}/{self._prefix}{name}".removesuffix("/")

    def describe(self) -> str:
        """Return the URL of the prefix."""
        return self.path()

    def prepare(self) -> None:
        """Do nothing: a prefix needs no creation."""

    def names(self) -> set[str]:
        """List the prefix up to the next slash."""
        found = set[str]()
        for page in self._pages("list_objects_v2", "", Delimiter="/"):
            found.update(entry["Key"] for entry in page.get("Contents", ()))
            found.update(entry["Prefix"] for entry in page.get("CommonPrefixes", ()))
        return {self._top(key) for key in found} - {""}

    @contextmanager
    def open(self, name: str) -> Iterator[tuple[BinaryIO, int]]:
        """Fetch an object's first range; the others follow as they are read."""
        download = _Download(self, name)
        with io.BufferedReader(download) as file:
            yield file, download.size

    def replace(self, name: str, data: bytes) -> None:
        """Write an object in one request."""
        self.change("put_object", name, Body=data)

    def create(self, name: str) -> Upload:
        """Begin an object, which appears when it is finished."""
        return _Upload(self, name)

    def remove(self, directories: Collection[str]) -> None:
        """Delete the objects below some names, and abort the uploads there."""
        if not directories:
            return
        shared = common_prefix([f"{directory}/" for directory in directories])
        for page in self._pages("list_objects_v2", shared):
            keys = (entry["Key"] for entry in page.get("Contents", ()))
            if doomed := [{"Key": key} for key in keys if self._top(key) in directories]:
                self._delete(doomed)
        # The parts of a killed upload are in no listing of objects, but take up space.
        for page in self._pages("list_multipart_uploads", shared):
            for upload in page.get("Uploads", ()):
                if self._top(upload["Key"]) in directories:
                    name = upload["Key"].removeprefix(self._prefix)
                    self.change("abort_multipart_upload", name, UploadId=upload["UploadId"])

    @contextmanager
    def locked(self, name: str, *, wait: bool) -> Iterator[None]:
        """Hold a lease, which every change confirms first."""
        lease = Lease(self, name)
        with lease.held(wait=wait):
            if not self._leases:
                lease.check_conditions()
            self._leases.append(lease)
            try:
                yield
            finally:
                self._leases.remove(lease)

    def read(self, name: str) -> ObjectVersion | None:
        """Return a lock's object, or `None` if it does not exist."""
        with suppress(MissingFile), self._errors(name):
            reply = self._client.get_object(Bucket=self._bucket, Key=self._prefix + name)
            with reply["Body"] as body:
                return ObjectVersion(body.read(_LOCK_BYTES_MAX), _tag(reply))
        return None

    def swap(self, name: str, tag: str | None, data: bytes) -> str | None:
        """Write an object if it has `tag`, or is absent for `None`. Returns the new tag if so."""
        if tag is None:
            return self._put_if(name, data, IfNoneMatch="*")
        for has_quotes in (self._quotes_tags, not self._quotes_tags):
            if written := self._put_if(name, data, IfMatch=f'"{tag}"' if has_quotes else tag):
                self._quotes_tags = has_quotes
                return written
            found = self.read(name)
            if found is None or found.tag != tag:
                return None
        return None

    def _put_if(self, name: str, data: bytes, **condition: str) -> str | None:
        with self._errors(name):
            try:
                key = self._prefix + name
                reply = self._client.put_object(
                    Bucket=self._bucket, Key=key, Body=data, **condition
                )
            except exceptions.ClientError as error:
                if _code(error) in _CONDITION_FAILED:
                    return None
                raise
        return _tag(reply)

    def change(self, operation: str, name: str, **arguments: object) -> dict[str, Any]:
        """Send a request that changes an object, provided that this process still has its locks."""
        self._confirm_leases()
        with self._errors(name):
            send = getattr(self._client, operation)
            return dict(send(Bucket=self._bucket, Key=self._prefix + name, **arguments))

    def read_range(self, name: str, start: int) -> tuple[bytes, int]:
        """Return up to `PART_BYTES` of an object from `start` on, and the object's size."""
        wanted = {"Key": self._prefix + name, "Range": f"bytes={start}-{start + PART_BYTES - 1}"}
        attempts = 0
        with self._errors(name):
            while True:
                try:
                    reply = self._client.get_object(Bucket=self._bucket, **wanted)
                except exceptions.ClientError as error:
                    if _code(error) == "InvalidRange":  # The object ends before `start`.
                        return b"", start
                    raise
                try:
                    data = reply["Body"].read()
                except _BROKEN:  # boto3 repeats a request only until its headers have arrived.
                    attempts += 1
                    if attempts == _RANGE_ATTEMPTS:
                        raise
                else:
                    size = reply.get("ContentRange", "").rpartition("/")[2]
                    return data, int(size or len(data))

    def _delete(self, objects: list[dict[str, str]]) -> None:
        self._confirm_leases()
        with self._errors(""):
            reply = self._client.delete_objects(Bucket=self._bucket, Delete={"Objects": objects})
        for failed in reply.get("Errors", ()):
            path = self.path(failed["Key"].removeprefix(self._prefix))
            raise by_sqlstate("58030", f"cannot delete {path}: {failed.get('Message')}")

    def _confirm_leases(self) -> None:
        for lease in list(self._leases):
            lease.confirm()

    def _top(self, key: str) -> str:
        """Return the name at the top of the folder that a key lies in."""
        return key.removeprefix(self._prefix).partition("/")[0]

    def _pages(self, operation: str, start: str, **arguments: str) -> Iterator[dict[str, Any]]:
        with self._errors(""):
            yield from self._client.get_paginator(operation).paginate(
                Bucket=self._bucket,
                Prefix=self._prefix + start,
                PaginationConfig={"PageSize": PAGE_NAMES},
                **arguments,
            )

    @contextmanager
    def _errors(self, name: str) -> Iterator[None]:
        """Translate boto3's errors. An outage gets 08001, which `backup follow` waits out."""
        path = self.path(name)
        try:
            yield
        except _BROKEN as error:
            raise by_sqlstate("08001", f"{path}: {error}") from error
        except exceptions.BotoCoreError as error:
            raise by_sqlstate("58030", f"{path}: {error}", hint=_SETTINGS_HINT) from error
        except exceptions.ClientError as error:
            code, status = _code(error), error.response["ResponseMetadata"]["HTTPStatusCode"]
            if code == "NoSuchKey":
                raise MissingFile(path) from None
            if code == "NoSuchBucket":
                message = f"bucket {self._bucket!r} does not exist"
                raise UsageError(message, hint=f"Create it first. {_SETTINGS_HINT}") from None
            if status >= _SERVER_ERROR or code in _TRANSIENT:
                raise by_sqlstate("08001", f"{path}: {error}") from error
            raise by_sqlstate("58030", f"{path}: {error}", hint=_SETTINGS_HINT) from error


def _add_md5(params: dict[str, Any], **_: object) -> None:
    """Give a request Content-MD5 in place of a newer checksum. Object Lock requires one of them."""
    body = params["body"]
    data = body.getvalue() if isinstance(body, io.BytesIO) else body
    digest = hashlib.md5(data, usedforsecurity=False).digest()
    params["headers"]["Content-MD5"] = base64.b64encode(digest).decode()
    params["context"].pop("checksum", None)


def _tag(reply: dict[str, Any]) -> str:
    return str(reply["ETag"]).strip('"')


def _code(error: Any) -> str:
    return str(error.response.get("Error", {}).get("Code"))


class _Download(io.RawIOBase):
    """Reads an object from its start to its end, one range at a time."""

    def __init__(self, bucket: Bucket, name: str) -> None:
        self._bucket, self._name = bucket, name
        data, self.size = bucket.read_range(name, 0)
        self._range, self._fetched = io.BytesIO(data), len(data)

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        count = self._range.readinto(buffer)
        if not count and self._fetched < self.size:
            data, _ = self._bucket.read_range(self._name, self._fetched)
            self._range, self._fetched = io.BytesIO(data), self._fetched + len(data)
            count = self._range.readinto(buffer)
        return count


class _Upload:
    """Writes an object: in one request if it is small, else as a multipart upload."""

    def __init__(self, bucket: Bucket, name: str) -> None:
        self._bucket, self._name = bucket, name
        self._buffer = bytearray()
        self._id: str | None = None
        self._parts: list[dict[str, object]] = []

    def write(self, data: bytes) -> None:
        self._buffer += data
        while len(self._buffer) >= PART_BYTES:
            self._send_part(PART_BYTES)

    def finish(self) -> None:
        if self._id is None:
            self._bucket.replace(self._name, bytes(self._buffer))
        else:
            if self._buffer:
                self._send_part(len(self._buffer))
            self._send("complete_multipart_upload", MultipartUpload={"Parts": self._parts})
        self._id, self._buffer = None, bytearray()

    def close(self) -> None:
        if self._id is not None:
            with suppress(PhantomError):  # The next backup removes the parts.
                self._send("abort_multipart_upload")

    def _send_part(self, size: int) -> None:
        if self._id is None:
            self._id = self._bucket.change("create_multipart_upload", self._name)["UploadId"]
        number = len(self._parts) + 1
        reply = self._send("upload_part", PartNumber=number, Body=bytes(self._buffer[:size]))
        self._parts.append({"PartNumber": number, "ETag": reply["ETag"]})
        del self._buffer[:size]

    def _send(self, operation: str, **arguments: object) -> dict[str, Any]:
        return self._bucket.change(operation, self._name, UploadId=self._id, **arguments)
