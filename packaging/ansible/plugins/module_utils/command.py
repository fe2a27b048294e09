"""Runs the program holdfast for a module. An answer that can't be read is a failure."""

import json
import os

# Exit statuses, as in docs/reference/codes.md.
WRONG = 2
NO_QUORUM = 3
REFUSED = 4
NOT_FOUND = 6
NO_DAEMON = 7

# Error codes, from the same page.
REMOVAL = "HF2005"


class Holdfast:
    def __init__(self, module):
        self.module = module
        self.program = module.get_bin_path("holdfast")
        self.installed = self.program is not None
        # What the last command has said to people.
        self.said = ""
        # By error code: the next step for a user of Ansible, where the command would name one of its flags.
        self.next_steps = {}
        # These would turn a command to another machine, or answer its questions.
        for name in ("HOLDFAST_API", "HOLDFAST_YES"):
            os.environ.pop(name, None)

    def run(self, *args, stdin=None, tolerate=()):
        """Returns standard output, or None after one of the tolerated exit statuses."""
        if not self.installed:
            self.module.fail_json(msg="Holdfast is not installed on this machine")
        status, out, err = self.module.run_command(
            [self.program, *args], data=stdin or "\n", expand_user_and_vars=False
        )
        self.said = for_people(err, self.next_steps)
        if status == 0:
            return out
        if status not in tolerate:
            self.module.fail_json(msg="holdfast %s: %s" % (" ".join(args), self.said), rc=status)
        return None

    def ask(self, schema, *args, **options):
        """Returns the JSON result of a command, which must have this schema."""
        out = self.run(*args, "-o", "json", **options)
        if out is None:
            return None
        result = last_object(out)[1]
        if result.get("schema") != schema:
            # The output stays out of the message: it may be a token.
            self.module.fail_json(msg="holdfast %s has printed no result of the schema %s" % (" ".join(args), schema))
        return result


def last_object(text):
    """Splits a text into its beginning and the JSON object at its end, which is empty if there is none."""
    start = ("\n" + text).rfind("\n{\n")
    if start < 0:
        return text, {}
    try:
        return text[:start], json.loads(text[start:])
    except ValueError:
        return text, {}


def for_people(stderr, next_steps):
    """Turns the JSON error at the end of a command's messages into lines."""
    before, error = last_object(stderr)
    lines = before.splitlines()
    lines += [fault.get("problem", "") for fault in error.get("faults", [])]
    lines.append(error.get("message", ""))
    lines.append(next_steps.get(error.get("code"), error.get("nextStep", "")))
    return "\n".join(line for line in lines if line)


def finish(module, changed, changes=(), **more):
    """Ends a module. The changes are for people, and --diff shows them."""
    changes = list(changes) if changed else []
    if changes:
        more["diff"] = {"prepared": "\n".join(changes)}
    module.exit_json(changed=changed, changes=changes, **more)
