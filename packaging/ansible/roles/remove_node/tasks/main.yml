---
- name: Find the cluster
  ansible.builtin.include_role:
    name: holdfast.cluster.survey

- name: Refuse a host that is not in this run
  ansible.builtin.assert:
    that: holdfast_remove in ansible_play_hosts and holdfast_remove in __holdfast_machines
    fail_msg: >-
      {{ holdfast_remove }} is not in the group holdfast_nodes, is outside --limit, or does not answer.
      docs/tasks/replace-node.md says how to remove a dead node.
    quiet: true
  run_once: true

- name: Remove the node
  vars:
    leaving: "{{ __holdfast_machines[holdfast_remove] }}"
    others: "{{ __holdfast_members_for_services | reject('eq', holdfast_remove) | list }}"
  when: inventory_hostname == holdfast_remove
  block:
    - name: Refuse a host that is no node of a cluster with quorum
      ansible.builtin.assert:
        that: others | length > 0 and leaving.cluster == __holdfast_machines[others[0]].cluster
        fail_msg: No other node has quorum, or {{ holdfast_remove }} is no node of their cluster.
        quiet: true

    - name: Take its services off it, and remove it from the cluster
      holdfast.cluster.remove_node:
        name: "{{ leaving.node }}"
      delegate_to: "{{ others | first | default(inventory_hostname) }}"

    - name: Keep it from starting at boot
      ansible.builtin.systemd:
        name: holdfast
        state: stopped
        enabled: false
