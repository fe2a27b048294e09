---
- name: Make the arbiter
  holdfast.cluster.arbiter:
    address: "{{ holdfast_arbiter_address }}"
  register: __holdfast_arbiter

- name: Start the arbiter, now and at every boot
  ansible.builtin.systemd:
    name: holdfast-arbiter
    state: started
    enabled: true
  register: __holdfast_arbiter_unit
  # Check mode may not have installed the unit.
  when: not (ansible_check_mode and __holdfast_arbiter is changed)

- name: Check the arbiter
  ansible.builtin.include_tasks: check.yml
  when: not (ansible_check_mode and (__holdfast_arbiter is changed or __holdfast_arbiter_unit is changed))
