"""What this machine is in Holdfast. It also works with older releases, and without any."""

import json

from .command import NO_DAEMON, NO_QUORUM, REFUSED

# As in docs/formats/statedir.md.
IDENTITY = "/var/lib/holdfast/identity.json"


def identity(module):
    """Returns the names of this node and its cluster, which are empty if it is no node."""
    try:
        with open(IDENTITY, encoding="utf-8") as file:
            own = json.load(file)
        return own["node"], own["cluster_name"]
    except FileNotFoundError:
        return "", ""
    except (OSError, ValueError, KeyError) as error:
        return module.fail_json(msg="%s can't be read: %s" % (IDENTITY, error))


def node_status(holdfast):
    """Returns None while the node does not run, or is still joining."""
    return holdfast.ask("status/1", "status", tolerate=(NO_DAEMON, NO_QUORUM, REFUSED))


def arbiter_status(holdfast):
    """Returns None while no arbiter runs."""
    return holdfast.ask("arbiter-status/1", "arbiter", "status", tolerate=(NO_DAEMON,))
