#!/usr/bin/python

DOCUMENTATION = """
module: pool
short_description: Add this node's empty disks or directories to the pool
description: Holdfast refuses a disk with data. The module takes nothing out of the pool.
author: The Holdfast authors
options:
  paths: {description: The disks or directories., type: list, elements: str, required: true}
"""

import os

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.command import Holdfast, finish
from ..module_utils.machine import identity


def missing(module, holdfast, node):
    """Returns the wanted paths that are not in the pool."""
    own = next(n for n in holdfast.ask("pool/1", "pool", "list")["nodes"] if n["node"] == node)
    if own["problem"]:
        module.fail_json(msg="the pool of %s is not known: %s" % (node, own["problem"]))
    problems = {disk["path"]: disk["problem"] for disk in own["disks"]}
    for path in module.params["paths"]:
        # Another disk may have got the path of a lost one. A person must say that it is the replacement.
        problem = problems.get(os.path.realpath(path))
        if problem:
            module.fail_json(msg="%s is in the pool, but can't be used: %s" % (path, problem))
    return [path for path in module.params["paths"] if os.path.realpath(path) not in problems]


def main():
    module = AnsibleModule(
        argument_spec={"paths": {"type": "list", "elements": "str", "required": True}},
        supports_check_mode=True,
    )
    holdfast = Holdfast(module)
    node = identity(module)[0]
    if module.check_mode and not node:
        paths = module.params["paths"]
    else:
        paths = missing(module, holdfast, node)
    if paths and node:
        flags = ["--dry-run"] if module.check_mode else []
        holdfast.ask("pool/1", "pool", "add", *["%s:%s" % (node, path) for path in paths], *flags)
    finish(module, bool(paths), ["add %s to the pool" % path for path in paths])


if __name__ == "__main__":
    main()
