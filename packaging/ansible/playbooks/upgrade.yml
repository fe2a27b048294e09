---
- name: Upgrade the nodes, one after the other
  hosts: holdfast_nodes
  strategy: linear
  serial: 1
  any_errors_fatal: true
  become: true
  gather_facts: false
  roles:
    - holdfast.cluster.upgrade

- name: Upgrade the arbiters, one after the other
  hosts: holdfast_arbiters
  strategy: linear
  serial: 1
  any_errors_fatal: true
  become: true
  gather_facts: false
  roles:
    - holdfast.cluster.upgrade
