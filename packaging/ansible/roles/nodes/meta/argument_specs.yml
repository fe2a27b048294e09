---
argument_specs:
  main:
    short_description: Form a cluster, or add nodes to it
    description:
      - It runs on the group holdfast_nodes, and removes nothing.
      - Set the first four variables in the inventory, since the role reads them for other hosts too.
    options:
      holdfast_cluster:
        description: The name of the cluster. It never changes.
        type: str
        required: true
      holdfast_addresses:
        description: This node's address in each network. The links are called net1, net2 and so on.
        type: list
        elements: str
      holdfast_node:
        description: More keys for this node's entry in the response file, such as name, links, site or weight.
        type: dict
      holdfast_setup:
        description: More keys of the response file, such as users, wait, or points for lock disks.
        type: dict
      holdfast_documents:
        description: Configuration documents other than services, such as groups and timers.
        type: list
        elements: dict
        default: []
      holdfast_preflight:
        description: What a failed check of a machine or its network does.
        type: str
        choices: [stop, warn, skip]
        default: stop
      holdfast_open_firewall:
        description: Open the cluster's ports in firewalld.
        type: bool
        default: false
