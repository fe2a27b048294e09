#!/usr/bin/python

DOCUMENTATION = """
module: remove_node
short_description: Take a node's services off it, and remove it from the cluster
description: Run it on another node. Holdfast refuses to leave a service without two nodes or two complete copies.
author: The Holdfast authors
options:
  name: {description: The node., type: str, required: true}
"""

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.command import Holdfast, finish


def main():
    module = AnsibleModule(argument_spec={"name": {"type": "str", "required": True}}, supports_check_mode=True)
    holdfast = Holdfast(module)
    node = module.params["name"]
    status = holdfast.ask("status/1", "status")
    if not status["source"]["quorum"]:
        module.fail_json(msg="this node has no quorum")
    if node not in [n["name"] for n in status["nodes"]]:
        finish(module, False)

    # The removal would refuse these only after the services have left.
    for group in status["groups"]:
        if [n["node"] for n in group["nodes"]] == [node]:
            module.fail_json(msg="%s is the only node of group %s: give that group another one" % (node, group["name"]))

    services = holdfast.ask("services/1", "service", "list")["services"]
    names = [s["name"] for s in services if node in s["nodes"]]
    changes = []
    for group in status["groups"]:
        if group["node"] == node:
            changes.append("move %s to another node" % group["name"])
    # All services must agree before the first one loses its copy.
    for name in names:
        plan = holdfast.ask("service-changes/1", "service", "remove-node", name, node, "--dry-run")
        changes += ["%s: %s" % (name, change) for change in plan["changes"]]
    if not module.check_mode:
        for name in names:
            holdfast.run("service", "remove-node", name, node)
        holdfast.run("node", "leave", node, "--remove")
    finish(module, True, changes + ["remove the node " + node])


if __name__ == "__main__":
    main()
