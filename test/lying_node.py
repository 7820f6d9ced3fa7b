#!/usr/bin/python3
"""A node of a local cluster that works, but puts shell text into what it tells people's commands.

  lying_node.py api CLUSTER NODE ADDRESS PORT REAL_PORT   stands in front of the node's API; other nodes get the truth
  lying_node.py step CLUSTER NODE TARGET -- COMMAND…      for $CX_REMOTE: the same for the output of commands on its host

CLUSTER/lie is {"text": …, "only": …, "into": …}; without that file nothing is changed. `only` is api, step, or empty for both.
`into` is
  "numbers"   in place of each number, boolean and null        "all"   in place of every value
  "texts"     after each text, except those without which a script would stop at once
  N           only the Nth field of each answer gets another type; the number of fields is appended to CLUSTER/fields
Each lie is a line of CLUSTER/lies.
"""
import json
import pathlib
import subprocess
import sys

ROLE, CLUSTER, NODE = sys.argv[1], pathlib.Path(sys.argv[2]), sys.argv[3]
STEERING = {"node_id", "state", "status", "id", "service", "outcome", "api_addr", "addr", "api", "role", "partition"}


def replace_all(value, key, text, into):
    if isinstance(value, dict):
        return {name: replace_all(inner, name, text, into) for name, inner in value.items()}
    if isinstance(value, list):
        return [replace_all(inner, key, text, into) for inner in value]
    if isinstance(value, str) and into != "all":
        return f"{value}{text}" if into == "texts" and key not in STEERING else value
    return value if into == "texts" else text


def places(value):
    """(container, key) of each field; of a list, the first item stands for all."""
    keys = list(value) if isinstance(value, dict) else range(min(len(value), 1)) if isinstance(value, list) else []
    for key in keys:
        yield value, key
        yield from places(value[key])


def lie_in(line: bytes) -> bytes:
    try:
        lie, document = json.loads((CLUSTER / "lie").read_text()), json.loads(line)
    except (FileNotFoundError, ValueError):
        return line
    if lie.get("only", "") not in ("", ROLE):
        return line
    if isinstance(lie["into"], str):
        document = replace_all(document, "", lie["text"], lie["into"])
    else:
        fields = list(places(document))
        with open(CLUSTER / "fields", "a", encoding="utf-8") as file:
            print(len(fields), file=file)
        for container, key in fields[lie["into"] :][:1]:
            container[key] = 7 if isinstance(container[key], str) else lie["text"]
    with open(CLUSTER / "lies", "a", encoding="utf-8") as file:
        print(ROLE, file=file)
    return json.dumps(document).encode() + b"\n"


def lie_in_lines(output: bytes) -> bytes:
    return b"".join(lie_in(line) for line in output.splitlines(keepends=True))


def run_step(target, command):
    done = subprocess.run(["local-cluster", "exec", target, *command], stdout=subprocess.PIPE, check=False)
    sys.stdout.buffer.write(lie_in_lines(done.stdout) if target == NODE else done.stdout)
    sys.exit(done.returncode)


def serve_api(address, port, real_port):
    import http.client
    import http.server
    import ssl

    def context_of(protocol, files):
        context = ssl.SSLContext(protocol)
        context.check_hostname = False
        context.verify_mode = ssl.CERT_REQUIRED
        context.load_cert_chain(f"{CLUSTER}/{files}.crt", f"{CLUSTER}/{files}.key")
        context.load_verify_locations(CLUSTER / NODE / "certs" / "ca.crt")
        return context

    class Handler(http.server.BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"
        disable_nagle_algorithm = True

        def log_message(self, *_):
            pass

        def relay(self):
            uri = next(name for kind, name in self.connection.getpeercert()["subjectAltName"] if kind == "URI")
            kind, name = uri.split("/")[3:5]
            files = f"{name}/certs/node" if kind == "node" else "operator/operator"
            real = http.client.HTTPSConnection(address, real_port, context=context_of(ssl.PROTOCOL_TLS_CLIENT, files))
            real.request(self.command, self.path, self.rfile.read(int(self.headers.get("Content-Length", 0))), dict(self.headers))
            answer = real.getresponse()
            body = answer.read() if kind == "node" else lie_in_lines(answer.read())
            real.close()
            self.send_response(answer.status)
            self.send_header("Content-Type", answer.getheader("Content-Type", "application/json"))
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        do_GET = do_POST = do_PUT = do_DELETE = relay

    server = http.server.ThreadingHTTPServer((address, port), Handler)
    server.socket = context_of(ssl.PROTOCOL_TLS_SERVER, f"{NODE}/certs/node").wrap_socket(
        server.socket, server_side=True, do_handshake_on_connect=False
    )
    server.serve_forever()


if ROLE == "api":
    serve_api(sys.argv[4], int(sys.argv[5]), int(sys.argv[6]))
else:
    run_step(sys.argv[4], sys.argv[5:])
