---
- name: Refuse to upgrade several machines at once
  ansible.builtin.assert:
    that: ansible_play_batch | length == 1
    fail_msg: Give this play serial 1.
    quiet: true

- name: Ask the machine what it is
  holdfast.cluster.info:
  register: __holdfast_own

- name: Refuse a machine that is not set up
  ansible.builtin.assert:
    that: __holdfast_own.node != "" or __holdfast_own.arbiter != ""
    fail_msg: This machine is no node, and runs no arbiter. Run holdfast.cluster.site first, or leave it out.
    quiet: true

# holdfast upgrade checks the cluster on a node, but can't on an arbiter.
- name: Wait until the cluster can do without its arbiter
  ansible.builtin.include_tasks: whole.yml
  when: __holdfast_own.arbiter != ""

- name: Install the package
  ansible.builtin.include_role:
    name: holdfast.cluster.install
  vars:
    holdfast_package_state: latest

- name: Restart the daemons with the installed program
  holdfast.cluster.upgrade:
    pending: "{{ __holdfast_package_changed }}"

- name: Wait until the cluster has its arbiter again
  ansible.builtin.include_tasks: whole.yml
  when: __holdfast_own.arbiter != ""
