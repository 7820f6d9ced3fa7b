"""An agent for test/bench/messages: parses each job, and answers those of one read with one write."""
import json
import os

rest = b""
while data := os.read(0, 65536):
    *lines, rest = (rest + data).split(b"\n")
    os.write(1, "".join(f'{{"in_reply_to":"{json.loads(line)["message_id"]}"}}\n' for line in lines).encode())
