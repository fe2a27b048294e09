#!/usr/bin/python

DOCUMENTATION = """
module: make_token
short_description: Make a token that admits a node to a cluster, or a cluster to an arbiter
description: The task must have C(no_log). In check mode the token is empty.
author: The Holdfast authors
options:
  node: {description: On a member. The configured node that may join., type: str}
  cluster: {description: On an arbiter. The cluster that may register., type: str}
"""

RETURN = """
token: {description: It is good once and for fifteen minutes., type: str, returned: success}
"""

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.command import Holdfast

# A failed run leaves its tokens unused, so they end sooner than by default.
VALID = "15m"


def main():
    module = AnsibleModule(
        argument_spec={"node": {"type": "str"}, "cluster": {"type": "str"}},
        mutually_exclusive=[("node", "cluster")],
        required_one_of=[("node", "cluster")],
        supports_check_mode=True,
    )
    if not module.no_log:
        module.fail_json(msg="the log would show the token: give this task no_log")
    if module.check_mode:
        module.exit_json(changed=True, token="")

    holdfast = Holdfast(module)
    if module.params["node"]:
        made = holdfast.ask("token/1", "node", "token", module.params["node"], "--valid", VALID)
    else:
        made = holdfast.ask("arbiter-token/1", "arbiter", "token", "--name", module.params["cluster"], "--valid", VALID)
    module.exit_json(changed=True, token=made["token"])


if __name__ == "__main__":
    main()
