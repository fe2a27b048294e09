---
argument_specs:
  main:
    short_description: Upgrade one machine
    description: It takes the variables of the role install. Its play must have serial 1.
    options: {}
