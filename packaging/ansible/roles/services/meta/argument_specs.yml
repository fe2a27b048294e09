---
argument_specs:
  main:
    short_description: Fill the pool, and apply services
    description: It runs on the group holdfast_nodes. A disk or a service that the variables no longer name stays.
    options:
      holdfast_pool:
        description: This node's empty disks or directories for the pool.
        type: list
        elements: str
        default: []
      holdfast_services:
        description: Documents of the kind Service, as holdfast service show --export prints them.
        type: list
        elements: dict
        default: []
      holdfast_allow_removal:
        description: The services that may lose a node or a copy of their data. Give it for one run, with -e.
        type: list
        elements: str
        default: []
