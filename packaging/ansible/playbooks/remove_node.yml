---
- name: Remove the node that holdfast_remove names
  hosts: holdfast_nodes
  strategy: linear
  become: true
  gather_facts: false
  roles:
    - holdfast.cluster.remove_node
