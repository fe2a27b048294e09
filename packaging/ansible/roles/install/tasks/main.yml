---
- name: Install from a file
  ansible.builtin.include_tasks: file.yml
  when: holdfast_package_file != ""

- name: Install from the repositories
  ansible.builtin.package:
    name: "{{ holdfast_package }}"
    state: "{{ holdfast_package_state }}"
  register: __holdfast_from_repository
  when: holdfast_package_file == ""

- name: Remember whether the package changes
  ansible.builtin.set_fact:
    __holdfast_package_changed: >-
      {{ __holdfast_from_repository.changed or __holdfast_copy.changed | default(false)
         or __holdfast_from_deb.changed | default(false) or __holdfast_from_rpm.changed | default(false) }}
