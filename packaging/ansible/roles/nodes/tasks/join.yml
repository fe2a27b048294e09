---
- name: Join with a token that no later task can show
  vars:
    joins: "{{ inventory_hostname in __holdfast_plan.joining }}"
    response: "{{ __holdfast_plan.join_responses[inventory_hostname] }}"
  block:
    - name: Make a token for the node
      holdfast.cluster.make_token:
        node: "{{ response.node }}"
      delegate_to: "{{ __holdfast_plan.first }}"
      register: __holdfast_token
      no_log: true
      # no_log would hide the reason, so the next task fails instead.
      failed_when: false
      when: joins | bool

    - name: Say why there is no token
      ansible.builtin.fail:
        msg: "{{ __holdfast_token.msg | default('no reason is known') }}"
      when: joins | bool and __holdfast_token.token is not defined

    - name: Join the cluster, or start the node
      holdfast.cluster.setup_node:
        response: "{{ response }}"
        tokens: "{{ {'join.token': __holdfast_token.token} if joins | bool else {} }}"
        preflight: "{{ holdfast_preflight }}"
        open_firewall: "{{ holdfast_open_firewall }}"
        foreseen:
          - join cluster {{ holdfast_cluster }} as {{ response.node }}
      # The members change one at a time.
      throttle: 1
  always:
    - name: Forget the token
      ansible.builtin.set_fact:
        __holdfast_token: {}
