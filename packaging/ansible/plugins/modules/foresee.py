#!/usr/bin/python

DOCUMENTATION = """
module: foresee
short_description: Report a change that check mode can't try
description: For a step that needs an earlier one, which check mode has not carried out. It fails in a real run.
author: The Holdfast authors
options:
  changes: {description: What a real run would do., type: list, elements: str, required: true}
"""

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.command import finish


def main():
    module = AnsibleModule(
        argument_spec={"changes": {"type": "list", "elements": "str", "required": True}},
        supports_check_mode=True,
    )
    if not module.check_mode:
        module.fail_json(msg="this module is only for check mode")
    finish(module, True, module.params["changes"])


if __name__ == "__main__":
    main()
