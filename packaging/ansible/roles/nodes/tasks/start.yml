---
# All start before any is asked: one node alone may have no quorum.
- name: Start the node
  ansible.builtin.systemd:
    name: holdfast
    state: started
    enabled: true
  when: __holdfast_machines[inventory_hostname].node != ""

- name: Wait for quorum
  holdfast.cluster.info:
  register: __holdfast_view
  until: __holdfast_view is not failed and __holdfast_view.quorum
  retries: 60
  delay: 2
  when: __holdfast_machines[inventory_hostname].node != ""

- name: Find a member
  ansible.builtin.include_role:
    name: holdfast.cluster.survey
