#!/usr/bin/python3
"""Says what a host is: empty, a node, or the node with the CA."""

import base64
import hashlib
import json
import re
from pathlib import Path
from typing import Any

from ansible.module_utils.basic import AnsibleModule  # type: ignore

DOCUMENTATION = """
module: cx_look
short_description: Say what cx has on a host
description: [It changes nothing, and works before cx is installed. The result is C(host).]
options:
  config: {description: The node's configuration., type: path, required: true}
  package: {description: File name of a package that the role cx_install may have installed., type: str, default: ""}
"""


def read(path: Path) -> str:
    """A file that is there but can't be read is an error: the host must not pass for empty."""
    return path.read_text() if path.exists() else ""


def ask(module: Any, *argv: str, may_fail: bool = False) -> Any:
    status, stdout, stderr = module.run_command([*argv, "--json", "--config", module.params["config"]], expand_user_and_vars=False)
    if status != 0 and not may_fail:
        module.fail_json(msg=f"{' '.join(argv)}: {stderr.strip() or stdout}")
    return json.loads(stdout) if status == 0 else None


def read_config(module: Any, path: Path, is_installed: bool) -> dict[str, Any]:
    config: dict[str, Any] = {"cert_dir": path.parent / "certs", "ca_dir": path.parent / "ca", "data_dir": "/var/lib/caxton"}
    if is_installed and path.exists():
        return {**config, **ask(module, "cx-config", "show")}
    # `apt remove` leaves the configuration. The roles look again when cx is back.
    return {**config, **dict(re.findall(r"""^(cluster|node_id|\w+_dir): *["']?([^"'\s]+)""", read(path), re.M))}


def read_closed_ports(module: Any, path: Path) -> dict[str, Any]:
    """While the ports are closed, cx shows loopback as the CA's address. A copy of the file has the one that other hosts need."""
    if json.loads(read(Path(f"{path}.ports")) or "{}").get("state", "open") == "open":
        return {}
    copy = Path(module.tmpdir, path.name)
    copy.write_bytes(path.read_bytes())
    stdout = module.run_command(["cx-config", "get", "ca_url", "--raw", "--config", str(copy)], check_rc=True, expand_user_and_vars=False)[1]
    return {"has_closed_ports": True, "ca_url": stdout.strip()}


def has_ca(module: Any) -> bool:
    """The answer no has the exit status 1."""
    status, _, stderr = module.run_command(["cx-config", "has-ca", "--json", "--config", module.params["config"]], expand_user_and_vars=False)
    if status not in (0, 1):
        module.fail_json(msg=f"cx-config has-ca: {stderr.strip()}")
    return bool(status == 0)


def look_at_cluster(module: Any) -> dict[str, Any]:
    members = ask(module, "cx-gossip", "members", may_fail=True)
    certificates = ask(module, "cx-ca", "list", "--all")["certificates"]
    return {
        "members": members and {member["node_id"]: member["status"] for member in members["members"]},
        # The server of the CA has the certificate of a node, named ca.
        "certified": sorted({each["name"] for each in certificates if each["kind"] == "node" and each["status"] == "valid"} - {"ca"}),
        # That is the reason of caxton remove-node. A host whose key was stolen is not let in again.
        "removed": [each["serial"] for each in certificates if each.get("reason") == "cessation_of_operation"],
    }


def look(module: Any) -> dict[str, Any]:
    path = Path(module.params["config"])
    package = Path("/var/cache", module.params["package"])
    is_installed = module.get_bin_path("cx-config") is not None
    config = read_config(module, path, is_installed)
    certificate = Path(config["cert_dir"], "node.crt")
    authorities = re.findall(r"BEGIN CERTIFICATE-+([^-]+)", read(Path(config["cert_dir"], "ca.crt")))
    host = {
        "is_installed": is_installed,
        "is_node": path.exists() and certificate.exists(),
        "has_ca": has_ca(module) if is_installed and path.exists() else Path(config["ca_dir"], "ca.key").exists(),
        "authorities": [hashlib.sha256(base64.b64decode(text)).hexdigest() for text in authorities],
        "follows_settings": Path(f"{config['data_dir']}-settings/trust/ca.crt").exists(),
        "package_sha256": module.sha256(str(package)) if package.is_file() else "",
        "bootstrap_expect": config.get("bootstrap_expect", 1),
        "config": str(path),
        "cert_dir": str(config["cert_dir"]),
        **{key: config.get(key) or "" for key in ("cluster", "node_id", "ca_url", "advertise_addr", "data_dir", "log_dir", "run_dir")},
    }
    if is_installed and host["is_node"]:
        host["is_running"] = ask(module, "cx-node", "status", "--timeout=5s", may_fail=True) is not None
        host["serial"] = ask(module, "cx-ca", "show", str(certificate))["items"][0]["serial"]
        if host["has_ca"]:
            host.update({**look_at_cluster(module), **read_closed_ports(module, path)})
    return host


def main() -> None:
    module = AnsibleModule(
        argument_spec={"config": {"type": "path", "required": True}, "package": {"type": "str", "default": ""}},
        supports_check_mode=True,
    )
    try:
        module.exit_json(changed=False, host=look(module))
    except OSError as error:
        module.fail_json(msg=f"{error.filename}: {error.strerror}")


if __name__ == "__main__":
    main()
