#!/usr/bin/python

DOCUMENTATION = """
module: upgrade
short_description: Run holdfast upgrade
description: Restarts the daemons of this machine that run another program than the installed one.
author: The Holdfast authors
options:
  pending:
    description: Check mode has left out the installation of a new package.
    type: bool
    default: false
"""

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.command import Holdfast, finish
from ..module_utils.machine import arbiter_status, identity, node_status


def look(module, holdfast):
    """Returns what tells these runs of the daemons from later ones, and whether they seem to need a restart."""
    runs = {}
    outdated = False
    node = identity(module)[0]
    status = node_status(holdfast) if node else None
    if status:
        own = next(n for n in status["nodes"] if n["self"])
        outdated = any(c["code"] == "old-program" and c["node"] in ("", node) for c in status["conditions"])
        runs["node"] = (own["guardIncarnation"], status["source"]["version"], outdated)
    arbiter = arbiter_status(holdfast)
    if arbiter:
        runs["arbiter"] = arbiter["runs"]
        outdated = outdated or arbiter["version"] not in holdfast.run("--version").split()
    return runs, outdated


def require_daemons(module, runs):
    """A daemon that does not answer can't tell which program it runs."""
    if identity(module)[0] and "node" not in runs:
        module.fail_json(msg="this node does not run: start it with systemctl start holdfast, and repeat the upgrade")
    if not runs:
        module.fail_json(msg="neither a node nor an arbiter runs on this machine")


def main():
    module = AnsibleModule(argument_spec={"pending": {"type": "bool", "default": False}}, supports_check_mode=True)
    holdfast = Holdfast(module)
    before, outdated = look(module, holdfast)
    if module.check_mode:
        require_daemons(module, before)
        holdfast.run("upgrade", "--check")
        finish(module, outdated or module.params["pending"], ["restart the daemons with the new program"])

    # This comes before the demand for daemons, since it starts a node whose upgrade was interrupted.
    said = holdfast.run("upgrade")
    after = look(module, holdfast)[0]
    require_daemons(module, after)
    finish(module, after != before, said.splitlines())


if __name__ == "__main__":
    main()
