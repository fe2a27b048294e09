# Response file of holdfast setup -r FILE. Keys that are commented out show
# their default, or what may be added. Paths are seen from this file's directory.

# Name of the cluster, for people. It never changes.
cluster: shop

# Which of the nodes this machine is; without: the one of its host name.
node: n1

# All nodes, each with its address on every link (one to eight links, the same
# names in the same order on all nodes). weight and fenceLevels may be given
# too, as in a configuration. site is the zone of a node or coordination point,
# such as its availability zone (docs/reference/zones.md).
nodes:
- name: n1
  # site: eu-west-1a
  links:
  - {name: net1, address: 10.0.1.1}
  - {name: net2, address: 10.0.2.1}
- name: n2
  links:
  - {name: net1, address: 10.0.1.2}
  - {name: net2, address: 10.0.2.2}

# How this node comes in. On the first node:
init: true
# and how the others do: with tokens, which are written here as NODE.token ...
tokens-into: /root/holdfast-tokens
# ... or with state directories, written here as NODE and to be copied there.
# directories-into: /root/holdfast-nodes
#
# On each of the others, in place of these and of all that follows up to the
# directories:
# join: {token-file: /root/n2.token}

# Coordination points: none, one or three. Two nodes need one, see
# docs/tasks/quorum.md. They are added when all nodes are members.
points:
- name: arb1
  arbiter-token-file: /root/arb1.token   # what holdfast arbiter token has printed
  # site: eu-west-1c
# - name: lock
#   lock-disk: /dev/disk/by-id/wwn-0x5000c500a1b2c3d4   # prepared by holdfast lockdisk format
#   paths: {n2: /dev/mapper/lock}                       # where it has another path on a node

# Users beside root: guest, operator or administrator, of the cluster or of groups.
users:
- {name: alice, role: operator}
# - {name: bob, role: administrator, groups: [web]}

# Documents to apply: groups, timers and the like (docs/reference/configuration.md).
# configuration: groups.yaml

# state-dir: /var/lib/holdfast
# run-dir: /run/holdfast

# systemd starts the node, now and at every boot. false: do not start it; the next
# run does the steps that need the daemon.
# start: true

# How long to wait for this node, and then for the others.
# wait: 2m
