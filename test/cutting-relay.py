#!/usr/bin/python3
"""cutting-relay.py ADDRESS PORT TO_PORT FOLDER: passes connections on to 127.0.0.1:TO_PORT, and cuts some in the middle.

Each file FOLDER/cut-* cuts one connection that has carried 200 kB in one direction, and is removed then.
"""
import contextlib
import socket
import sys
import threading
from pathlib import Path

folder = Path(sys.argv[4])
lock = threading.Lock()


def takes_cut() -> bool:
    with lock:
        cut = next(folder.glob("cut-*"), None)
        if cut:
            cut.unlink()
        return cut is not None


def carry(source: socket.socket, target: socket.socket) -> None:
    carried = 0
    with contextlib.suppress(OSError):
        while (data := source.recv(65536)) and not (carried > 200_000 and takes_cut()):
            target.sendall(data)
            carried += len(data)
    for end in source, target:
        with contextlib.suppress(OSError):
            end.shutdown(socket.SHUT_RDWR)


server = socket.create_server((sys.argv[1], int(sys.argv[2])))
(folder / "ready").touch()
while True:
    near = server.accept()[0]
    far = socket.create_connection(("127.0.0.1", int(sys.argv[3])))
    for ends in (near, far), (far, near):
        ends[0].setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        threading.Thread(target=carry, args=ends, daemon=True).start()
