# The cluster of cmd/holdfast/vm_test.go: n1 has a machine of its own, n2 and n3 share one.
kind: Cluster
name: machines
timers: {peerinact: 10s}
seedNodes: 3
---
kind: Node
name: n1
links: [{name: a, address: 10.9.0.1}]
---
kind: Node
name: n2
links: [{name: a, address: 10.9.0.2}]
---
kind: Node
name: n3
links: [{name: a, address: 10.9.0.3}]
---
kind: Group
name: web
systemList: [n1, n2, n3]
autoStartList: [n1, n2, n3]
resources:
- name: server
  type: Process
  attributes: {PathName: /bin/busybox, Arguments: sh /service}
