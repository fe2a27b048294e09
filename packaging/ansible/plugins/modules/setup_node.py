#!/usr/bin/python

DOCUMENTATION = """
module: setup_node
short_description: Run a response file of holdfast setup
description: The file and its tokens are in a private directory in memory, and only while the command runs.
author: The Holdfast authors
options:
  response:
    description: The keys of the response file. The module adds C(tokens-into).
    type: dict
    required: true
  tokens:
    description: The token for each file that the response names by a relative path. In check mode it may be empty.
    type: dict
    default: {}
  documents:
    description: A list of configuration documents as JSON. They are one text so that no log shows their secrets.
    type: str
  preflight:
    description: What a failed check of the machine does.
    type: str
    choices: [stop, warn, skip]
    default: stop
  open_firewall: {description: Open the cluster's ports in firewalld., type: bool, default: false}
  wait: {description: Wait for the other nodes. Otherwise the steps that need them are left., type: bool, default: true}
  foreseen:
    description: What check mode reports while the package or a token is missing, so that Holdfast can't be asked.
    type: list
    elements: str
    default: [set the node up]
"""

import json
import os
import signal
import sys
import tempfile

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.command import Holdfast, finish


def files_for(params):
    response = dict(params["response"])
    files = dict(params["tokens"])
    if response.get("init") and len(response.get("nodes", [])) > 1:
        # Setup insists on making these. Nobody reads them, and each joining node's own token cancels one.
        response["tokens-into"] = "unused"
    documents = json.loads(params["documents"] or "[]")
    if documents:
        response["configuration"] = "documents.yaml"
        files["documents.yaml"] = "\n---\n".join(as_yaml(d) for d in documents)
    files["response.yaml"] = as_yaml(response)
    return files


def as_yaml(value):
    return json.dumps(value, indent=1, ensure_ascii=False)


def run_setup(holdfast, files, flags):
    # A lost connection must not leave the tokens behind.
    for number in (signal.SIGHUP, signal.SIGTERM):
        signal.signal(number, lambda *_: sys.exit(1))
    with tempfile.TemporaryDirectory(prefix="holdfast-ansible-", dir="/run") as private:
        for name, text in files.items():
            with open(os.path.join(private, os.path.basename(name)), "w", encoding="utf-8") as file:
                file.write(text)
        return holdfast.ask("setup/1", "setup", "-r", os.path.join(private, "response.yaml"), *flags)


def main():
    module = AnsibleModule(
        argument_spec={
            "response": {"type": "dict", "required": True},
            "tokens": {"type": "dict", "default": {}, "no_log": True},
            "documents": {"type": "str", "no_log": True},
            "preflight": {"type": "str", "choices": ["stop", "warn", "skip"], "default": "stop"},
            "open_firewall": {"type": "bool", "default": False},
            "wait": {"type": "bool", "default": True},
            "foreseen": {"type": "list", "elements": "str", "default": ["set the node up"]},
        },
        supports_check_mode=True,
    )
    holdfast = Holdfast(module)
    # Check mode makes no token, and setup refuses a response without those that it needs.
    if module.check_mode and not (holdfast.installed and all(module.params["tokens"].values())):
        finish(module, True, module.params["foreseen"])

    flags = ["--preflight", module.params["preflight"]]
    if module.params["open_firewall"]:
        flags.append("--open-firewall")
    if not module.params["wait"]:
        flags.append("--no-wait")
    if module.check_mode:
        flags.append("--check")
    report = run_setup(holdfast, files_for(module.params), flags)

    for warning in report["warnings"]:
        module.warn("%s: %s" % (report["node"], warning))
    if report["left"] and module.params["wait"] and not module.check_mode:
        module.fail_json(msg="setup has not finished: " + ", ".join(report["left"]), changed=report["changed"])
    finish(module, report["changed"], report["changes"])


if __name__ == "__main__":
    main()
