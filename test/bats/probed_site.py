"""probed_site.py HOST PORT OTHER_HOST: web pages on both hosts and a name server on the first, for probe.bats."""
import gzip
import http.server
import socket
import socketserver
import struct
import sys
import threading
import time

HOST, PORT, OTHER = sys.argv[1], int(sys.argv[2]), sys.argv[3]
LARGE = b"x" * 20_000_000 + b"Welcome"
REDIRECTS = {"/moved": "/ok", "/loop": "/loop", "/to-error": "/error?key=hush", "/to-file": "file:///dev/null",
             "/to-private": "/private", "/away": f"http://{OTHER}:{PORT}/private", "/nowhere": None}


class Page(http.server.BaseHTTPRequestHandler):
    def answer(self, status, body=b"Welcome", **headers):
        self.send_response(status)
        for name, value in {"Content-Length": len(body), **headers}.items():
            if value is not None:
                self.send_header(name.replace("_", "-"), value)
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self):
        if self.path in REDIRECTS:
            self.answer(302, Location=REDIRECTS[self.path])
        elif self.path == "/cookie" and self.headers["Cookie"] != "seen=1":
            self.answer(302, Location="/cookie", Set_Cookie="seen=1")
        elif self.path == "/private":
            self.answer(200 if self.headers["X-Key"] == "hush-hush" else 401)
        elif self.path == "/large":
            self.answer(200, LARGE)
        elif self.path == "/packed":
            self.answer(200, gzip.compress(LARGE, 1), Content_Encoding="gzip")
        elif self.path == "/endless":
            self.answer(200, b"", **{"Content-Length": None})
            while True:
                self.wfile.write(b"x" * 4096)
                time.sleep(0.01)
        else:
            time.sleep(0.3 if self.path == "/slow" else 0)
            self.answer(500 if self.path.startswith("/error") else 200)


def resolve(query, is_udp):
    """By the first label of the name. None: no answer."""
    label, kind = query[13:13 + query[12]].decode(), query[-3]
    records = {1: socket.inet_aton("192.0.2.7"), 28: socket.inet_pton(socket.AF_INET6, "2001:db8::7"),
               15: b"\0\x0a\x04mail\xc0\x0c", 16: b"\x03v=1\x05 \x1b[2J"}
    flags = {"gone": 0x8183, "broken": 0x8182, "long": 0x8380 if is_udp else 0x8180}.get(label, 0x8180)
    data = records.get(kind) if flags == 0x8180 else None
    record = b"\xc0\x0c" + struct.pack(">HHIH", kind, 1, 60, len(data)) + data if data else b""
    return None if label == "silent" else query[:2] + struct.pack(">5H", flags, 1, bool(data), 0, 0) + query[12:] + record


class NameByUdp(socketserver.BaseRequestHandler):
    def handle(self):
        if answer := resolve(self.request[0], True):
            self.request[1].sendto(answer, self.client_address)


class NameByTcp(socketserver.StreamRequestHandler):
    def handle(self):
        answer = resolve(self.rfile.read(int.from_bytes(self.rfile.read(2), "big")), False)
        self.wfile.write(struct.pack(">H", len(answer)) + answer)


socketserver.TCPServer.request_queue_size = 128
for server in (socketserver.UDPServer((HOST, PORT + 1), NameByUdp), socketserver.TCPServer((HOST, PORT + 1), NameByTcp),
               socketserver.ThreadingTCPServer((OTHER, PORT), Page), socketserver.ThreadingTCPServer((HOST, PORT), Page)):
    threading.Thread(target=server.serve_forever).start()
