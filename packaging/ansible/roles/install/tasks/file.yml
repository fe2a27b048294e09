---
- name: Refuse a file that is no package
  ansible.builtin.assert:
    that: holdfast_package_file.endswith((".deb", ".rpm"))
    fail_msg: holdfast_package_file must end in .deb or .rpm
    quiet: true

# The copy stays, so that the next run finds it unchanged.
- name: Copy the package
  ansible.builtin.copy:
    src: "{{ holdfast_package_file }}"
    dest: "{{ __holdfast_package_copy }}"
    owner: root
    group: root
    mode: "0644"
  diff: false
  register: __holdfast_copy

- name: Foresee the installation
  holdfast.cluster.foresee:
    changes:
      - install {{ holdfast_package_file | basename }}
  when: ansible_check_mode and __holdfast_copy is changed

- name: Install the copy
  when: not (ansible_check_mode and __holdfast_copy is changed)
  block:
    - name: Install the .deb
      ansible.builtin.apt:
        deb: "{{ __holdfast_package_copy }}"
      register: __holdfast_from_deb
      when: holdfast_package_file.endswith(".deb")

    - name: Install the .rpm
      ansible.builtin.dnf:
        name: "{{ __holdfast_package_copy }}"
        # make package does not sign it.
        disable_gpg_check: true
      register: __holdfast_from_rpm
      when: holdfast_package_file.endswith(".rpm")
