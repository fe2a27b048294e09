---
- name: Find a member
  ansible.builtin.include_role:
    name: holdfast.cluster.survey

- name: Refuse to go on without quorum
  ansible.builtin.assert:
    that: __holdfast_member != ""
    fail_msg: No node has quorum.
    quiet: true

- name: Wait until all nodes run and all coordination points work
  holdfast.cluster.info:
    try_arbiters: true
  delegate_to: "{{ __holdfast_member }}"
  register: __holdfast_view
  until:
    - __holdfast_view is not failed
    - __holdfast_view.quorum
    - __holdfast_view.nodes.values() | reject("eq", "running") | list | length == 0
    - __holdfast_view.points.values() | reject("eq", "") | list | length == 0
    - __holdfast_view.unanswered | length == 0
  retries: 15
  delay: 2
