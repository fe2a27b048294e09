---
- name: Make a token on each new arbiter
  holdfast.cluster.make_token:
    cluster: "{{ holdfast_cluster }}"
  delegate_to: "{{ item.host }}"
  loop: "{{ __holdfast_plan.new_arbiters }}"
  run_once: true
  register: __holdfast_made
  no_log: true
  # no_log would hide the reason, so the next task fails instead.
  failed_when: false

- name: Say why an arbiter has made no token
  ansible.builtin.fail:
    msg: "{{ reasons | join('; ') }}"
  vars:
    reasons: "{{ __holdfast_made.results | selectattr('token', 'undefined') | map(attribute='msg') | list }}"
  when: reasons | length > 0
