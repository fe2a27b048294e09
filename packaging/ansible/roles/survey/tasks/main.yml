---
# A host outside --limit may have the cluster, so all are asked.
- name: Ask each node what it is
  holdfast.cluster.info:
  delegate_to: "{{ item }}"
  loop: "{{ groups['holdfast_nodes'] | default([]) }}"
  # With run_once, a host that does not answer would end the play.
  when: inventory_hostname == ansible_play_batch[0]
  ignore_unreachable: true
  register: __holdfast_survey

- name: Remember the answers, and a member with quorum
  ansible.builtin.set_fact:
    __holdfast_machines: "{{ dict(answers | map(attribute='item') | zip(answers)) }}"
    __holdfast_member: "{{ members | first | default('') }}"
    # Work on a service's data needs the volume daemons of the node that is asked.
    __holdfast_members_for_services: "{{ [members | select('in', with_volumes) | list, members] | flatten }}"
  vars:
    results: "{{ hostvars[ansible_play_batch[0]]['__holdfast_survey'].results | default([]) }}"
    answers: "{{ results | selectattr('quorum', 'defined') | list }}"
    with_quorum: "{{ answers | selectattr('quorum') | map(attribute='item') | list }}"
    with_volumes: "{{ answers | selectattr('volumes') | map(attribute='item') | list }}"
    # Those of this run come first.
    members: "{{ [with_quorum | select('in', ansible_play_hosts) | list, with_quorum] | flatten }}"
  run_once: true
