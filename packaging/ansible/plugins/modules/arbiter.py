#!/usr/bin/python

DOCUMENTATION = """
module: arbiter
short_description: Make an arbiter unless this machine has one
description: It does not start the arbiter, and never replaces one.
author: The Holdfast authors
options:
  address: {description: The host and port by which clusters find it., type: str, required: true}
"""

import os

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.command import Holdfast, finish

STORE = "/var/lib/holdfast-arbiter/arbiter.db"


def main():
    module = AnsibleModule(argument_spec={"address": {"type": "str", "required": True}}, supports_check_mode=True)
    address = module.params["address"]
    try:
        os.stat(STORE)
        finish(module, False)
    except FileNotFoundError:
        pass
    except OSError as error:
        module.fail_json(msg=str(error))
    if not module.check_mode:
        port = address.rpartition(":")[2]
        Holdfast(module).run("arbiter", "init", "--listen", ":" + port, "--address", address)
    finish(module, True, ["make an arbiter at " + address])


if __name__ == "__main__":
    main()
