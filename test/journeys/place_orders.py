#!/usr/bin/python3
"""place_orders.py BOOK URL…: asks for URL/NUMBER all the time, with a new number each. After a failure it turns to the next URL.

BOOK gets a line for each order that was acknowledged: its number, the time in seconds, and the URL. $FIRST_NUMBER keeps two clients apart.
"""
import http.client
import itertools
import os
import sys
import time
import urllib.request

opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
urls = itertools.cycle(sys.argv[2:])
url = next(urls)
with open(sys.argv[1], "a", buffering=1) as book:
    for number in itertools.count(int(os.environ.get("FIRST_NUMBER", time.time() * 1000))):
        try:
            with opener.open(f"{url}/{number}", timeout=1) as answer:
                is_taken = answer.read().strip() == b"taken"
        except (OSError, http.client.HTTPException):
            is_taken = False
        if is_taken:
            print(number, time.time(), url, file=book)
        else:
            url = next(urls)
        time.sleep(0.2)
