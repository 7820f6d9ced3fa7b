#!/usr/bin/python3
"""requests.py HOST[:PORT] RATE FILE: asks for the page RATE times a second, each time on a new connection and without a second
try, until SIGTERM. Then writes {"sent", "failed", "seconds", "answers": {TEXT: COUNT}} to FILE. A slow answer delays no request.
"""
import asyncio
import collections
import json
import signal
import sys
import time


async def fetch(host):
    name, _, port = host.partition(":")
    reader, writer = await asyncio.open_connection(name, int(port or 80))
    try:
        writer.write(b"GET / HTTP/1.0\r\n\r\n")
        head, _, body = (await reader.read()).decode().partition("\r\n\r\n")
    finally:
        writer.close()
    return body.strip() if head[9:12] == "200" and body.endswith("\n") else f"failed: {head[:12]}"


async def count(host, answers):
    try:
        answer = await asyncio.wait_for(fetch(host), 10)
    except (OSError, asyncio.TimeoutError) as error:
        answer = f"failed: {type(error).__name__}"
    answers[answer] += 1


async def main(host, rate, path):
    answers, waiting, stop = collections.Counter(), set(), asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stop.set)
    began, sent = time.monotonic(), 0
    while not stop.is_set():
        task = asyncio.create_task(count(host, answers))
        waiting.add(task)
        task.add_done_callback(waiting.discard)
        sent += 1
        await asyncio.sleep(began + sent / int(rate) - time.monotonic())
    seconds = round(time.monotonic() - began, 1)
    await asyncio.gather(*waiting)
    good = sum(number for answer, number in answers.items() if not answer.startswith("failed"))
    with open(path, "w", encoding="utf-8") as file:
        json.dump({"sent": sent, "failed": sent - good, "seconds": seconds, "answers": answers}, file)


asyncio.run(main(*sys.argv[1:]))
