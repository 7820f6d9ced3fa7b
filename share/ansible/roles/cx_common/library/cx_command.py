#!/usr/bin/python3
"""Runs a command of cx, and makes its answer the result of the task."""

import json
import re
from typing import Any

from ansible.module_utils.basic import AnsibleModule  # type: ignore

DOCUMENTATION = """
module: cx_command
short_description: Run a command of cx
description:
  - The last line of JSON on stdout is returned as C(answer), and its C(changed) is that of the task.
  - When the command fails, the message is its own error. In check mode it gets C(--dry-run).
  - The command has no terminal, so it can't wait at a question.
options:
  argv: {description: The command., type: list, elements: str, required: true}
  options:
    description: Options by name. True is a flag, a list repeats the option; null, false and "" are left out.
    type: dict
    default: {}
  config: {description: The node's configuration., type: path, required: true}
  stdin: {description: Input that must not appear in a log or in the list of processes., type: str}
"""


def spell_options(options: dict[str, Any]) -> list[str]:
    words = []
    for name, value in options.items():
        if value is True:
            words.append(f"--{name}")
        elif isinstance(value, list):
            words += [f"--{name}={item}" for item in value]
        elif value is not None and value is not False and value != "":
            words.append(f"--{name}={value}")
    return words


def parse_line(line: str) -> dict[str, Any]:
    try:
        document = json.loads(line)
    except ValueError:
        return {}
    return document if isinstance(document, dict) else {}


def say_line(line: str) -> str:
    """A line of stderr as a terminal would show it."""
    document = parse_line(line)
    error = document.get("error")
    if isinstance(error, dict):
        return str(error.get("message")) + (f" ({error['hint']})" if error.get("hint") else "")
    return str(document.get("remark", line))


def explain(answer: dict[str, Any], stderr: str) -> list[str]:
    """With exit status 1, the reason may be in the answer alone."""
    lines = [say_line(line) for line in stderr.splitlines() if not re.search(r": waiting for ", line)]
    for host in answer.get("hosts") or []:
        if isinstance(host, dict) and host.get("state") == "failed":
            lines.append(f"{host['node_id']}: {host.get('reason')}")
    lines += [finding["message"] for finding in answer.get("findings") or []]
    lines += [each["error"]["message"] for each in answer.get("destinations") or [] if "error" in each]
    return list(dict.fromkeys(lines))


def main() -> None:
    module = AnsibleModule(
        argument_spec={
            "argv": {"type": "list", "elements": "str", "required": True},
            "options": {"type": "dict", "default": {}},
            "config": {"type": "path", "required": True},
            "stdin": {"type": "str", "no_log": True},
        },
        supports_check_mode=True,
    )
    argv = module.params["argv"] + spell_options({**module.params["options"], "dry-run": module.check_mode})
    status, stdout, stderr = module.run_command(
        ["setsid", "--wait", *argv],
        data=module.params["stdin"] or "\n",
        environ_update={"CX_CONFIG": module.params["config"]},
        expand_user_and_vars=False,
    )
    answer = parse_line(stdout.strip().rpartition("\n")[2])
    result = {"changed": answer.get("changed") is True, "answer": answer, "rc": status}
    if status != 0:
        module.fail_json(msg="\n".join(explain(answer, stderr)) or f"{argv[0]}: exit status {status}", **result)
    module.exit_json(**result)


if __name__ == "__main__":
    main()
