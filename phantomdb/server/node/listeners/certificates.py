"""Loads a node's certificates at startup, and again whenever their files change.

Invalid files fail the startup. Later they are logged and ignored, and the previous certificates
stay in use. Open connections are not affected by a reload.
"""

import logging
from datetime import UTC, datetime
from pathlib import Path

import trio

from phantomdb.base.errors import Refused, UsageError
from phantomdb.base.periodic import every
from phantomdb.base.settings import NodeSettings
from phantomdb.core import Certified, Files, Reactor, Security

logger = logging.getLogger("phantomdb.node.listeners.certificates")

#: The interval between checks for changed files.
LOOK_S = 5.0
#: The intervals between warnings about `--insecure`, and about an expiring certificate.
SAY_INSECURE_S = 60.0
SAY_EXPIRY_S = 86_400.0
#: How long before a certificate's expiry the warnings begin.
EXPIRY_S = 30 * 86_400


class Certificates:
    """A node's certificate files, and the TLS configuration last loaded from them."""

    def __init__(self, settings: NodeSettings) -> None:
        """Load the files. Raises `UsageError` if they are unreadable or invalid."""
        self._settings = settings
        #: The last logged problem with the files.
        self._logged_reason = ""
        self._files = self._read()
        self.security = self._made(self._files)
        own = self.own
        if own is not None and own.name != settings.name:
            raise UsageError(
                f"node.crt is the certificate of {own.name}, and this node is {settings.name}",
                hint=f"Start it with --name {own.name}, or give it its own certificate.",
            )

    @property
    def own(self) -> Certified | None:
        """The identity in the node's certificate."""
        return self.security.own

    def check_member(self, name: str) -> None:
        """Raise `Refused` unless the certificate names this member, as its peers require."""
        own = self.own
        if own is not None and own.name != name:
            raise Refused(
                f"this node was formed as {name}, and node.crt is the certificate of {own.name}",
                hint=f"Create a certificate for {name}.",
            )

    def renew(self, reactor: Reactor) -> None:
        """Reload the files if they have changed, and use them if they are valid."""
        try:
            files = self._read()
            if files == self._files:
                return
            self._files = files  # So an error in them is logged only once.
            made = self._made(files)
        except UsageError as error:
            self._warn_unreadable(error.message)
            return
        if made.own is not None and self.own is not None and made.own.name != self.own.name:
            self._warn_unreadable(f"node.crt is the certificate of {made.own.name} now")
            return
        self.security = made
        reactor.secure(made)
        logger.info("certificates reloaded: %s", self._shown())

    async def watch(self, reactor: Reactor) -> None:
        """Reload changed files and log periodic warnings, until cancelled."""
        insecure_at = expiry_at = trio.current_time()

        def look() -> None:
            nonlocal insecure_at, expiry_at
            now = trio.current_time()
            if self._settings.is_insecure and now >= insecure_at:
                insecure_at = now + SAY_INSECURE_S
                logger.warning("this node is insecure: --insecure trusts every client")
            if self._settings.certs is not None:
                self.renew(reactor)
            if self.security.left_s < EXPIRY_S and now >= expiry_at:
                expiry_at = now + SAY_EXPIRY_S
                logger.warning("the certificate expires soon: %s", self._shown())

        await every("check the certificates", LOOK_S, look)

    def _warn_unreadable(self, why: str) -> None:
        if why != self._logged_reason:
            self._logged_reason = why
            logger.warning("cannot reload certificates, keeping the old ones: %s", why)

    def _read(self) -> Files | None:
        directory = self._settings.certs
        if directory is None:
            return None
        paths = [Path(directory) / name for name in ("node.crt", "node.key", "ca.crt")]
        try:
            return Files(*[path.read_bytes() for path in paths])
        except OSError as error:
            raise UsageError(
                f"{error.filename} cannot be read: {error.strerror}",
                hint="--certs needs a directory with node.crt, node.key and ca.crt.",
            ) from error

    def _made(self, files: Files | None) -> Security:
        settings = self._settings
        return Security(
            files,
            is_insecure=settings.is_insecure,
            distrusts_loopback=settings.distrusts_loopback,
        )

    def _shown(self) -> str:
        own = self.own
        assert own is not None, "a certificate is loaded"
        end = datetime.fromtimestamp(own.ends_s, UTC)
        return f"node.crt of {own.name} is valid until {end:%Y-%m-%d %H:%M} UTC"
