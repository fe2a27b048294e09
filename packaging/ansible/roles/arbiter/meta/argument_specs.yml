---
argument_specs:
  main:
    short_description: Make and start an arbiter
    description: The role nodes then makes it a coordination point of the cluster.
    options:
      holdfast_arbiter_address:
        description: The host and port by which the nodes find it, such as 10.0.1.3:7947.
        type: str
        required: true
      holdfast_point:
        description: More keys for its entry in the response file, such as name or site. Set it in the inventory.
        type: dict
        default: {}
