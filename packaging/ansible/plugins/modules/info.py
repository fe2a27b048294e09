#!/usr/bin/python

DOCUMENTATION = """
module: info
short_description: Tell what a machine is in Holdfast
description: Changes nothing. It also works on a machine without Holdfast.
author: The Holdfast authors
options:
  try_arbiters:
    description: Have the node connect to its arbiters anew. Its status needs half a minute to show that one is gone.
    type: bool
    default: false
"""

RETURN = """
node: {description: The name of this node. Empty if the machine is none., type: str, returned: success}
cluster: {description: The name of its cluster., type: str, returned: success}
quorum: {description: The node runs and has quorum., type: bool, returned: success}
nodes: {description: The phase of each configured node. Empty without quorum., type: dict, returned: success}
joined: {description: The nodes that have got a certificate. Empty without quorum., type: list, returned: success}
points:
  description: The trouble of each coordination point, which is empty if it works. No points without quorum.
  type: dict
  returned: success
unanswered:
  description: A sentence for each arbiter that does not answer now. Only with C(try_arbiters).
  type: list
  returned: success
volumes: {description: The volume daemons run here., type: bool, returned: success}
arbiter: {description: The address of the arbiter that runs here. Empty if none does., type: str, returned: success}
"""

import json
import os

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.command import WRONG, Holdfast
from ..module_utils.machine import arbiter_status, identity, node_status

VOLD = "/run/holdfast/vold.sock"


def trouble(point):
    if point["abstains"]:
        return "it has lost its votes"
    if not point["reachable"]:
        return point["error"] or "it does not answer"
    return ""


def unanswered(holdfast):
    # Older releases lack the flag.
    report = holdfast.run("upgrade", "--report", tolerate=(WRONG,))
    return json.loads(report).get("trouble", []) if report else []


def main():
    module = AnsibleModule(argument_spec={"try_arbiters": {"type": "bool", "default": False}}, supports_check_mode=True)
    holdfast = Holdfast(module)
    node, cluster = identity(module)
    info = {"node": node, "cluster": cluster, "volumes": os.path.exists(VOLD), "arbiter": ""}
    info.update(quorum=False, nodes={}, joined=[], points={}, unanswered=[])
    if not holdfast.installed:
        module.exit_json(changed=False, **info)

    arbiter = arbiter_status(holdfast)
    if arbiter:
        info["arbiter"] = arbiter["address"]

    status = node_status(holdfast) if node else None
    if status and status["source"]["quorum"]:
        points = holdfast.ask("quorum/1", "quorum", "show")["points"]
        certificates = holdfast.ask("security/1", "cluster", "security")["nodes"]
        info["quorum"] = True
        info["nodes"] = {n["name"]: n["phase"] for n in status["nodes"]}
        info["joined"] = [n["node"] for n in certificates if n["certificateEndsMs"]]
        info["points"] = {p["point"]["name"]: trouble(p) for p in points}
        if module.params["try_arbiters"]:
            info["unanswered"] = unanswered(holdfast)
    module.exit_json(changed=False, **info)


if __name__ == "__main__":
    main()
