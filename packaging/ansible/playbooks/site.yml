---
- name: Install Holdfast
  hosts: holdfast_nodes:holdfast_arbiters
  become: true
  gather_facts: false
  roles:
    - holdfast.cluster.install

- name: Set the arbiters up
  hosts: holdfast_arbiters
  strategy: linear
  become: true
  gather_facts: false
  roles:
    - holdfast.cluster.arbiter

- name: Set the cluster and its services up
  hosts: holdfast_nodes
  strategy: linear
  become: true
  gather_facts: false
  roles:
    - holdfast.cluster.nodes
    - holdfast.cluster.services
