---
- name: Ask the arbiter for its address
  holdfast.cluster.info:
  register: __holdfast_own

- name: Refuse another address, which the cluster would not follow
  ansible.builtin.assert:
    that: __holdfast_own.arbiter == holdfast_arbiter_address
    fail_msg: >-
      The arbiter is at {{ __holdfast_own.arbiter }}, not at {{ holdfast_arbiter_address }}.
      docs/tasks/addresses.md says how to move it.
    quiet: true

- name: Find a member
  ansible.builtin.include_role:
    name: holdfast.cluster.survey

# An arbiter that was made anew has another key. The cluster has a point of its name, and can't use it.
- name: Wait until the cluster can use the arbiter, if it has it as a point
  holdfast.cluster.info:
  delegate_to: "{{ __holdfast_member or inventory_hostname }}"
  register: __holdfast_view
  until:
    - __holdfast_view is not failed
    - __holdfast_view.points.get(holdfast_point.name | default(inventory_hostname), "") == ""
  retries: 15
  delay: 2
  when: __holdfast_member != ""
