#!/usr/bin/python

DOCUMENTATION = """
module: service
short_description: Apply the document of a service
description: Holdfast makes the service, or makes the difference come true. It never deletes or recreates one.
author: The Holdfast authors
options:
  document:
    description: The document as JSON, without its kind. It is one text so that no log shows its parameters.
    type: str
    required: true
  allow_removal:
    description: The document may take the service, or a copy of its data, off a node.
    type: bool
    default: false
  pending:
    description: Check mode has left out a change that the service may need, such as a new node.
    type: bool
    default: false
"""

import json

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.command import NOT_FOUND, REFUSED, REMOVAL, WRONG, Holdfast, finish
from ..module_utils.machine import identity


def main():
    module = AnsibleModule(
        argument_spec={
            "document": {"type": "str", "required": True, "no_log": True},
            "allow_removal": {"type": "bool", "default": False},
            "pending": {"type": "bool", "default": False},
        },
        supports_check_mode=True,
    )
    holdfast = Holdfast(module)
    document = dict(json.loads(module.params["document"]), kind="Service")
    name = document.get("name")
    holdfast.next_steps[REMOVAL] = (
        "keep its nodes and copies in the document, or run the playbook with -e holdfast_allow_removal=%s" % name
    )
    pending = module.check_mode and module.params["pending"]
    if pending and not identity(module)[0]:
        finish(module, True, ["make %s" % name])

    def apply(*flags, tolerate=()):
        if not module.params["allow_removal"]:
            flags += ("--no-removal",)
        text = json.dumps(document, indent=1, ensure_ascii=False)
        return holdfast.ask("service-changes/1", "apply", "-f", "-", *flags, stdin=text, tolerate=tolerate)

    result = apply("--dry-run", tolerate=(WRONG, REFUSED, NOT_FOUND) if pending else ())
    notes = holdfast.said.splitlines()
    if result is None:
        module.warn("%s can only be judged after the earlier changes; now Holdfast says: %s" % (name, holdfast.said))
        finish(module, True, ["apply %s" % name])
    if result["changed"] and not module.check_mode:
        # This agrees to the use of empty disks. Only --erase would give up one with data.
        result = apply("--yes")
    elif not result["changed"]:
        # An earlier run may have applied the document, and left the service down.
        for trouble in holdfast.ask("service/1", "service", "show", name)["service"]["troubles"]:
            module.warn("service %s: %s" % (name, trouble))
    finish(module, result["changed"], result["changes"] + notes)


if __name__ == "__main__":
    main()
