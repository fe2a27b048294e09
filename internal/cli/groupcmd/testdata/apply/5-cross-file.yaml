# Each part is right; together with what the cluster has they are not.
kind: Node
name: n4
links:
- {name: net1, address: 10.0.1.2}
- {name: net2, address: 10.0.2.4}
---
kind: Group
name: mail2
systemList: [n4]
resources:
- name: web-server
  type: Process
  attributes: {PathName: /bin/x}
