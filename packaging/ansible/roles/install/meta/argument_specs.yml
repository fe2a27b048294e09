---
argument_specs:
  main:
    short_description: Install Holdfast's package
    description: Installing changes only files. It starts and restarts no daemon of the cluster.
    options:
      holdfast_package_file:
        description: A .deb or an .rpm on the controller. Without it, the package comes from the machine's repositories.
        type: str
        default: ""
      holdfast_package:
        description: The name of the package in the repositories, with a version if you like.
        type: str
        default: holdfast
      holdfast_package_state:
        description: For a package from the repositories. The role upgrade sets it to latest.
        type: str
        choices: [present, latest]
        default: present
