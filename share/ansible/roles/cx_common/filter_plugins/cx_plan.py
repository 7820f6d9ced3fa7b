"""Compares the inventory with what cx_look has seen, and decides where the CA is, who joins and who is removed.

Pure. In doubt it makes no cluster. An inventory may be out of date, so it removes only the nodes that are named.
"""

import re
from collections.abc import Callable, Mapping
from typing import Any

Host = Mapping[str, Any]


class Misfit(Exception):
    """The play must not go on with this inventory."""


def hosts_to_ask(hostvars: Mapping[str, Host], names: list[str], playing: list[str]) -> list[str]:
    """With --limit, the CA may be on a host that is not in the play."""
    if any(hostvars[name].get("cx_host", {}).get("has_ca") for name in names):
        return []
    return [name for name in names if name not in playing]


def find_ca_host(names: list[str], seen: Mapping[str, Host], first_host: str) -> str:
    with_ca = [name for name, host in seen.items() if host["has_ca"]]
    nodes = [name for name, host in seen.items() if host["is_node"]]
    unseen = [name for name in names if name not in seen]
    if len(with_ca) > 1:
        raise Misfit(f"{' and '.join(with_ca)} each have a CA: list the hosts of one cluster, or finish caxton security move-ca")
    if with_ca:
        return with_ca[0]
    if unseen:
        raise Misfit(f"no host that answers has the CA, and {', '.join(unseen)} may have it: run this again when all hosts answer")
    if nodes:
        raise Misfit(
            f"{nodes[0]} is a node of a cluster whose CA ({seen[nodes[0]]['ca_url'] or 'address unknown'}) is on no host of the "
            "inventory. Put that host back; before you remove it, run caxton security move-ca on another one. "
            "If it is lost: caxton recover"
        )
    if first_host not in names:
        raise Misfit(f"{first_host} is to get the CA, but is not in the group cx")
    return first_host


def check_one_cluster(seen: Mapping[str, Host], ca_host: str, cluster: str) -> None:
    ca = seen[ca_host]
    if cluster and ca["cluster"] not in ("", cluster):
        raise Misfit(f"cx_cluster is {cluster}, but {ca_host} is in the cluster {ca['cluster']}: is this the right inventory?")
    for name, host in seen.items():
        if host["is_node"] and name != ca_host and not set(host["authorities"]) & set(ca["authorities"]):
            raise Misfit(f"{name} is a node of another cluster than {ca_host}: their CAs differ")


def name_nodes(hostvars: Mapping[str, Host], names: list[str], seen: Mapping[str, Host]) -> dict[str, str]:
    """A node keeps its name when its host gets another one in the inventory."""
    hosts_by_id: dict[str, str] = {}
    for name in names:
        present, wanted = seen.get(name, {}).get("node_id"), hostvars[name].get("cx_node_id")
        node_id = str(present or wanted or name)
        if wanted and str(wanted) != node_id:
            raise Misfit(f"cx_node_id of {name} is {wanted}, but that host is the node {node_id}, and a node can't be renamed")
        if not re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9._-]{0,127}", node_id):
            raise Misfit(f"{node_id} can't be the name of a node: give {name} a cx_node_id of letters, digits, dots and dashes")
        if node_id in hosts_by_id:
            raise Misfit(f"{hosts_by_id[node_id]} and {name} are both the node {node_id}: check their ansible_host")
        hosts_by_id[node_id] = name
    return {name: node_id for node_id, name in hosts_by_id.items()}


def find_joining(seen: Mapping[str, Host], ca_host: str, node_ids: Mapping[str, str]) -> list[str]:
    """The hosts that need a token: new ones, and those that were removed."""
    ca = seen[ca_host]
    joining = [name for name, host in seen.items() if name != ca_host and (not host["is_node"] or host.get("serial") in ca.get("removed", []))]
    for name in joining:
        if not seen[name]["is_node"] and (ca.get("members") or {}).get(node_ids[name]) == "alive":
            raise Misfit(f"{name} is an empty host, but the node {node_ids[name]} is alive on another one: check its ansible_host")
    return joining


def find_ca_address(ca: Host, ca_host: str, wanted: str) -> str:
    present = str(ca["advertise_addr"]).rpartition(":")[0]
    if ":" in wanted and not wanted.startswith("["):
        wanted = f"[{wanted}]"
    if wanted and present and wanted != present and ca["is_node"]:
        raise Misfit(
            f"cx_address of {ca_host} is {wanted}, but all nodes reach its CA at {present}: "
            "run caxton security move-ca on another host first"
        )
    return wanted or present


def make_plan(
    hostvars: Mapping[str, Host], names: list[str], others: list[Host], first_host: str, cluster: str, named: Any, is_limited: bool
) -> dict[str, Any]:
    seen = {name: hostvars[name]["cx_host"] for name in names if "cx_host" in hostvars[name]}
    seen.update({result["item"]: result["host"] for result in others if "host" in result})  # newer than a look of an earlier play
    ca_host = find_ca_host(names, seen, first_host)
    ca = seen[ca_host]
    check_one_cluster(seen, ca_host, cluster)
    node_ids = name_nodes(hostvars, names, seen)
    named = set(named.replace(",", " ").split() if isinstance(named, str) else map(str, named))
    if still_listed := named & {*names, *node_ids.values()}:
        raise Misfit(f"cx_remove names {', '.join(sorted(still_listed))}, which the inventory still has: delete it there first")

    # A removal that was interrupted has left a certificate, but perhaps no member.
    known = {*(ca.get("members") or {}), *ca.get("certified", [])}
    missing = set() if is_limited else known - {*names, *node_ids.values()}
    remove = missing & named
    return {
        "error": "",
        "ca_host": ca_host,
        "ca_config": ca["config"],
        "ca_url": ca["ca_url"],
        "ca_has_closed_ports": ca.get("has_closed_ports", False),
        "ca_gossip_addr": ca["advertise_addr"],
        "ca_address": find_ca_address(ca, ca_host, str(hostvars[ca_host].get("cx_address", ""))),
        "ca_fingerprint": ca["authorities"][0] if ca["authorities"] else "",
        "has_cluster": ca["is_node"],
        "all_run": all(host.get("is_running") for host in seen.values() if host["is_node"]),
        "node_ids": node_ids,
        "join": find_joining(seen, ca_host, node_ids),
        "remove": sorted(remove),
        "remarks": [
            f"{node} is not in the inventory, and stays in the cluster. To remove it: -e cx_remove={node}" for node in sorted(missing - remove)
        ],
        "size": len({*node_ids.values(), *(ca.get("members") or {})} - remove),
    }


def plan(*arguments: Any, **options: Any) -> dict[str, Any]:
    try:
        return make_plan(*arguments, **options)
    except Misfit as misfit:
        return {"error": str(misfit)}


class FilterModule:
    def filters(self) -> dict[str, Callable[..., Any]]:
        return {"cx_plan": plan, "cx_hosts_to_ask": hosts_to_ask}
