"""A tunnel that logs plain clients in with a client certificate, as stunnel does."""

import asyncio
import ssl
import threading
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path

from phantomdb.base.world import Address


async def _copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with closing(writer), suppress(OSError):
        while data := await reader.read(1 << 16):
            writer.write(data)
            await writer.drain()


@contextmanager
def tunnel(target: Address, certs: Path, protocol: str | None = None) -> Iterator[Address]:
    """Yield a loopback address that leads to `target`. SQL needs the ALPN `protocol` postgresql."""
    context = ssl.create_default_context(cafile=certs / "ca.crt")
    context.load_cert_chain(certs / "client.crt", certs / "client.key")
    context.set_alpn_protocols([protocol] if protocol else [])

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with closing(writer), suppress(OSError):
            replies, requests = await asyncio.open_connection(target.host, target.port, ssl=context)
            await asyncio.gather(_copy(reader, requests), _copy(replies, writer))

    with asyncio.Runner(loop_factory=asyncio.new_event_loop) as runner:
        loop = runner.get_loop()
        with closing(runner.run(asyncio.start_server(serve, "127.0.0.1", 0))) as server:
            thread = threading.Thread(target=loop.run_forever)
            thread.start()
            try:
                yield Address(*server.sockets[0].getsockname())
            finally:
                loop.call_soon_threadsafe(loop.stop)
                thread.join()
