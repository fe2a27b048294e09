---
- name: Apply the services
  hosts: holdfast_nodes
  strategy: linear
  become: true
  gather_facts: false
  roles:
    - holdfast.cluster.services
