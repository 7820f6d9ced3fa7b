#!/usr/bin/python3
"""downloads.py HOST PORT DIRECTORY: serves its files. That is enough for git's dumb protocol, and to pull images from v2/."""
import functools
import http.server
import sys


class Handler(http.server.SimpleHTTPRequestHandler):
    def guess_type(self, path):
        return "application/vnd.oci.image.manifest.v1+json" if "/manifests/" in path else "application/octet-stream"


http.server.ThreadingHTTPServer((sys.argv[1], int(sys.argv[2])), functools.partial(Handler, directory=sys.argv[3])).serve_forever()
