---
argument_specs:
  main:
    short_description: Remove one node from its cluster
    description: It runs on the group holdfast_nodes. The machine keeps its package and its state directory.
    options:
      holdfast_remove:
        description: The host, as the inventory names it. Give it with -e.
        type: str
        required: true
