#!/usr/bin/python3
"""tls_load.py FOLDER STOP URL…: asks each URL in turn, over a new connection with a full handshake, until the file STOP exists.

Like a command, it reads ca.crt, operator.crt and operator.key of FOLDER anew for each round. Prints JSON: the number of good
answers, the failures, and how many issuers each server has shown.
"""
import http.client
import json
import os
import ssl
import sys
import time
import urllib.parse

folder, stop, *urls = sys.argv[1:]
good, failures, issuers = 0, [], {url: set() for url in urls}
while not os.path.exists(stop):
    context = ssl.create_default_context(cafile=f"{folder}/ca.crt")
    context.load_cert_chain(f"{folder}/operator.crt", f"{folder}/operator.key")
    for url in urls:
        parts = urllib.parse.urlsplit(url)
        connection = http.client.HTTPSConnection(parts.netloc, context=context, timeout=30)
        try:
            connection.request("GET", parts.path)
            issuers[url].add(connection.sock.getpeercert()["issuer"])
            status = connection.getresponse().status
            if status != 200:
                raise OSError(f"status {status}")
            good += 1
        except (OSError, http.client.HTTPException) as error:
            failures.append(f"{time.strftime('%T')} {url}: {error!r}")
        connection.close()
    time.sleep(0.02)
print(json.dumps({"good": good, "failures": failures, "issuers": [len(seen) for seen in issuers.values()]}))
