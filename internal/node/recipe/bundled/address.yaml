kind: Recipe
name: address
description: An address that moves to another node when its own fails.
address: required
groups:
- name: ${name}
client: ${ip}
