---
argument_specs:
  main:
    short_description: Ask all nodes what they are
    description: The other roles use it. It changes nothing, and also asks the nodes that --limit leaves out.
    options: {}
