"""Turns the inventory and the survey of its machines into response files."""

DOCUMENTATION = """
name: plan
short_description: Say which machine runs which response file
description: The role C(holdfast.cluster.nodes) uses it. A plan with a C(refusal) has nothing else.
author: The Holdfast authors
positional: member, in_play, groups, hostvars
options:
  _input: {description: The result of C(holdfast.cluster.info) for each host that has answered., type: dict}
  member: {description: A host with quorum. Empty if there is none., type: str}
  in_play: {description: The hosts that this run sets up., type: list}
  groups: {description: The groups of the inventory., type: dict}
  hostvars: {description: The variables of all hosts., type: dict}
"""

# Setup refuses these keys on a node that joins.
ONLY_WITH_INIT = ("points", "users", "configuration")


def node_of(host, variables):
    addresses = variables.get("holdfast_addresses", [])
    links = [{"name": "net%d" % (i + 1), "address": address} for i, address in enumerate(addresses)]
    return {"name": host, "links": links, **variables.get("holdfast_node", {})}


def point_of(host, variables):
    point = {"name": host, **variables.get("holdfast_point", {})}
    return {**point, "arbiter-token-file": point["name"] + ".token"}


def refusal_of_new_cluster(machines, in_play, hosts):
    """A machine that was not asked, or that does not run, may have the cluster already."""
    nodes = [host for host, machine in machines.items() if machine["node"]]
    if nodes:
        return "no node has quorum; holdfast status on %s says why" % ", ".join(nodes)
    absent = [host for host in hosts if host not in in_play or host not in machines]
    if absent:
        return "a new cluster needs all its nodes in one run, and this one lacks %s" % ", ".join(absent)
    return ""


def refusal_of_strangers(machines, member, in_play, nodes):
    """Setup would configure a removed node anew, and give a node's place to a machine whose state is only unmounted."""
    for host in in_play:
        name = machines[host]["node"]
        if name and name not in machines[member]["nodes"]:
            return (
                "%s has the state of a node that the cluster of %s does not have. Take it out of the inventory. "
                "To add it anew, stop holdfast and holdfast-volumes there, and move /var/lib/holdfast away"
            ) % (host, member)
        if not name and nodes[host]["name"] in machines[member]["joined"]:
            return (
                "%s has joined before, and its state in /var/lib/holdfast is gone. "
                "If this machine replaces it, first remove the node as docs/tasks/replace-node.md says"
            ) % host
    return ""


def refusal_of_names(machines, in_play, nodes, hostvars):
    clusters = sorted({str(hostvars[host].get("holdfast_cluster")) for host in nodes})
    if len(clusters) > 1:
        return "the group holdfast_nodes has one cluster, not %s" % " and ".join(clusters)
    for host in in_play:
        if host not in machines:
            return "%s does not answer" % host
        if machines[host]["node"] not in ("", nodes[host]["name"]):
            return "%s is the node %s: write that name into its holdfast_node" % (host, machines[host]["node"])
    return ""


def own_keys(host, nodes, hostvars):
    """Returns the keys that each response file of a host has."""
    variables = hostvars[host]
    extra = variables.get("holdfast_setup", {})
    return {**extra, "cluster": variables["holdfast_cluster"], "node": nodes[host]["name"]}


def join_response(host, nodes, hostvars):
    keys = {key: value for key, value in own_keys(host, nodes, hostvars).items() if key not in ONLY_WITH_INIT}
    return {**keys, "join": {"token-file": "join.token"}}


def plan(machines, member, in_play, groups, hostvars):
    hosts = groups["holdfast_nodes"]
    nodes = {host: node_of(host, hostvars[host]) for host in hosts}
    refusal = refusal_of_names(machines, in_play, nodes, hostvars)
    if not refusal and member:
        refusal = refusal_of_strangers(machines, member, in_play, nodes)
    if not refusal and not member:
        refusal = refusal_of_new_cluster(machines, in_play, hosts)
    if refusal:
        return {"refusal": refusal}

    first = member or hosts[0]
    cluster = machines[first]
    # A host outside this run is never added. One that is a node stays so, whether it is listed or not.
    listed = [host for host in hosts if host in in_play or machines.get(host, {}).get("node") in cluster["nodes"]]
    response = {**own_keys(first, nodes, hostvars), "init": True, "nodes": [nodes[host] for host in listed]}

    arbiters = {host: point_of(host, hostvars[host]) for host in groups.get("holdfast_arbiters", [])}
    points = [*arbiters.values(), *response.pop("points", [])]
    whole = {**response, "points": points}
    new_points = [point["name"] for point in points if point["name"] not in cluster["points"]]
    return {
        "refusal": "",
        "first": first,
        "response": whole,
        "response_without_tokens": response if new_points else whole,
        "joining": [host for host in in_play if host != first and not machines[host]["node"]],
        "join_responses": {host: join_response(host, nodes, hostvars) for host in in_play},
        "new_points": new_points,
        "new_arbiters": [
            {"host": host, "file": point["arbiter-token-file"]}
            for host, point in arbiters.items()
            if point["name"] in new_points
        ],
    }


class FilterModule:
    def filters(self):
        return {"plan": plan}
