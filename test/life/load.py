"""load: the visitors of the shop. They upload files and let it send messages, through the balancer, and never try twice."""
import http.client
import itertools
import json
import threading
import time

from life import outside

PAUSE_SECONDS = 0.5  # between two uploads; every second one comes with a message
PATIENCE_SECONDS = 20


def ask(address, path):
    """("ok", "failed" or "unknown", the answer)."""
    connection = http.client.HTTPConnection(address, 8001, timeout=PATIENCE_SECONDS)
    try:
        connection.request("GET", path)
        response = connection.getresponse()
        return ("ok", json.load(response)) if response.status == 200 else ("failed", {"error": f"status {response.status}"})
    except TimeoutError:
        return "unknown", {}
    except (OSError, ValueError, http.client.HTTPException) as error:
        return "failed", {"error": repr(error)}
    finally:
        connection.close()


class Load:
    def __init__(self, history, list_agents):
        self.history, self.list_agents, self.over = history, list_agents, threading.Event()
        threading.Thread(target=self.visit, daemon=True).start()

    def upload(self, row):
        began = time.time()
        result, answer = ask(outside.EDGE, f"/upload/{row}")
        self.history.write("requests", began=began, result=result, row=row, **answer)

    def send(self, agent, message_id):
        began = time.time()
        result, answer = ask(outside.EDGE, f"/send/{agent}/{message_id}")
        record = {"began": began, "agent": agent, "message_id": message_id, "via": answer.get("host")}
        if result == "ok" and not answer["error"]:
            self.history.write("accepted", **record)
        else:  # without the shop's answer, nobody knows what cx has said
            self.history.write("sends", **record, result="failed" if result == "ok" else "unknown", error=answer.get("error"))

    def visit(self):
        for number in itertools.count(1):
            if self.over.wait(PAUSE_SECONDS):
                return
            threading.Thread(target=self.upload, args=[f"u{number}"], daemon=True).start()
            if number % 2 == 0:
                agents = self.list_agents()
                threading.Thread(target=self.send, args=[agents[number // 2 % len(agents)], f"m{number}"], daemon=True).start()
