#!/usr/bin/python3
"""bad-link.py HOST PORT TO_PORT DELAY_MS [CUT…]: passes TCP connections on, DELAY_MS later in each direction.

The first connection is cut when it has carried the first CUT bytes, the second at the second, and so on. Each cut prints a line.
"""
import asyncio
import contextlib
import sys
import time

host, port, to_port, delay_ms, *cuts = sys.argv[1:]


async def serve(*near):
    left = int(cuts.pop(0)) if cuts else float("inf")
    far = await asyncio.open_connection(host, int(to_port))

    async def receive(reader, queue):
        with contextlib.suppress(OSError):
            while data := await reader.read(1 << 20):
                queue.put_nowait((time.monotonic() + int(delay_ms) / 1000, data))
        queue.put_nowait((0, b""))

    async def send(queue, writer):
        nonlocal left
        while (item := await queue.get())[1]:
            await asyncio.sleep(item[0] - time.monotonic())
            left -= len(item[1])
            if left < 0:
                print("cut", flush=True)
                break
            writer.write(item[1])
        near[1].close()
        far[1].close()

    up, down = asyncio.Queue(), asyncio.Queue()
    await asyncio.gather(receive(near[0], up), send(up, far[1]), receive(far[0], down), send(down, near[1]))


async def main():
    server = await asyncio.start_server(serve, host, int(port))
    print("listening", flush=True)
    await server.serve_forever()


asyncio.run(main())
