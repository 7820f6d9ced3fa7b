"""cutter.py ADDRESS PORT SERVER_PORT: passes connections on to a PostgreSQL without TLS. The first time that a request accepts,
takes or finishes something, the server commits it, and the client loses its connection instead of getting the answer."""
import select
import socket
import sys
import threading

READY = b"Z\0\0\0\5I"  # ends the answer, after the commit
address, port, server_port = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])
verbs = {b'"accept"', b'"take"', b'"finish"'}


def serve(client):
    with client, socket.create_connection((address, server_port)) as server:
        while True:
            source = select.select([client, server], [], [])[0][0]
            data = source.recv(1 << 20)
            if not data:
                return
            (server if source is client else client).sendall(data)
            if source is client and (found := {verb for verb in verbs if verb in data}):
                verbs.difference_update(found)
                answer = b""
                while not answer.endswith(READY):
                    answer += server.recv(1 << 20)
                print("cut", found, flush=True)
                return


listener = socket.create_server((address, port))
print("listening", flush=True)
while True:
    threading.Thread(target=serve, args=(listener.accept()[0],), daemon=True).start()
