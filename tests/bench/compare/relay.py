"""A TCP relay on loopback that delays all bytes, in both directions.

Usage: relay.py DELAY_MS FROM_PORT:TO_PORT...

A round trip through the relay takes twice DELAY_MS longer.
"""
import asyncio
import contextlib
import functools
import sys
import time

CHUNK_BYTES = 1 << 16
CHUNKS_MAX = 256


async def carry(reader, writer, delay_s):
    """Copies one direction. Reading goes on while earlier chunks wait, so delays don't add up."""
    queue = asyncio.Queue(CHUNKS_MAX)

    async def receive():
        with contextlib.suppress(OSError):
            while chunk := await reader.read(CHUNK_BYTES):
                await queue.put((time.monotonic() + delay_s, chunk))
        await queue.put(None)

    receiver = asyncio.create_task(receive())
    with contextlib.suppress(OSError):
        while item := await queue.get():
            await asyncio.sleep(item[0] - time.monotonic())
            writer.write(item[1])
            await writer.drain()
    receiver.cancel()
    writer.close()


async def connect(port, delay_s, reader, writer):
    try:
        far_reader, far_writer = await asyncio.open_connection("127.0.0.1", port)
    except OSError:
        writer.close()
        return
    await asyncio.gather(carry(reader, far_writer, delay_s), carry(far_reader, writer, delay_s))


async def main(delay_ms, *routes):
    servers = []
    for route in routes:
        near, far = map(int, route.split(":"))
        accept = functools.partial(connect, far, float(delay_ms) / 1000)
        servers.append(await asyncio.start_server(accept, "127.0.0.1", near))
    await asyncio.gather(*(server.serve_forever() for server in servers))


asyncio.run(main(*sys.argv[1:]))
