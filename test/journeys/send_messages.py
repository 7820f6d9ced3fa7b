"""send_messages.py DIRECTORY AGENT…: sends messages to the agents through node-1 to node-3 in turn, until DIRECTORY/stop exists.

As a careful client, it offers a message that is refused to the next node, with the same id. Each id that a node has accepted
is a line of DIRECTORY/accepted; at the end the counts are in DIRECTORY/summary. The certificates are in DIRECTORY, too.
"""
import http.client
import itertools
import json
import os
import ssl
import sys
import threading
import time

PAUSE_SECONDS = 0.1
PATIENCE_SECONDS = 120


def is_accepted(context: ssl.SSLContext, host: str, message: dict) -> bool:
    connection = http.client.HTTPSConnection(host, 8080, timeout=20, context=context)
    try:
        connection.request("POST", "/api/v1/messages", json.dumps(message), {"Content-Type": "application/json"})
        return connection.getresponse().status in (200, 202)
    except (OSError, http.client.HTTPException):
        return False
    finally:
        connection.close()


def send_to(agent: str, context: ssl.SSLContext, counts: dict) -> None:
    hosts = itertools.cycle(["10.0.0.1", "10.0.0.2", "10.0.0.3"])
    with open("accepted", "a", buffering=1) as accepted:
        for number in itertools.count():
            if os.path.exists("stop"):
                return
            message, begun = {"receiver": agent, "message_id": f"{agent}-{number}"}, time.monotonic()
            while not is_accepted(context, next(hosts), message):
                counts["repeated"] += 1
                if time.monotonic() - begun > PATIENCE_SECONDS:
                    counts["given_up"] += 1
                    break
                time.sleep(PAUSE_SECONDS)
            else:
                accepted.write(message["message_id"] + "\n")
                counts["accepted"] += 1
            counts["longest_seconds"] = max(counts["longest_seconds"], round(time.monotonic() - begun, 1))
            time.sleep(PAUSE_SECONDS)


def main() -> None:
    os.chdir(sys.argv[1])
    context = ssl.create_default_context(cafile="ca.crt")
    context.check_hostname = False
    context.load_cert_chain("operator.crt", "operator.key")
    counts = {agent: {"accepted": 0, "repeated": 0, "given_up": 0, "longest_seconds": 0} for agent in sys.argv[2:]}
    threads = [threading.Thread(target=send_to, args=(agent, context, counts[agent])) for agent in counts]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    total = {name: sum(each[name] for each in counts.values()) for name in ("accepted", "repeated", "given_up")}
    with open("summary.new", "w") as file:
        json.dump({**total, "longest_seconds": max(each["longest_seconds"] for each in counts.values())}, file)
    os.replace("summary.new", "summary")


if __name__ == "__main__":
    main()
