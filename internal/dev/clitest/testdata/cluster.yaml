kind: Cluster
name: shop
---
kind: Node
name: n1
links:
- {name: net1, address: 10.0.1.1}
- {name: net2, address: 10.0.2.1}
---
kind: Node
name: n2
links:
- {name: net1, address: 10.0.1.2}
- {name: net2, address: 10.0.2.2}
---
kind: Node
name: n3
links:
- {name: net1, address: 10.0.1.3}
- {name: net2, address: 10.0.2.3}
---
kind: Group
name: web
systemList: [n1, n2]
autoStartList: [n1, n2]
resources:
- name: web-nic
  type: NIC
  attributes: {Device: eth0}
- name: web-ip
  type: IP
  attributes: {Address: 10.0.0.9/24, Device: eth0}
  requires: [web-nic]
- name: web-server
  type: Process
  attributes: {PathName: /usr/sbin/nginx, Arguments: "-g 'daemon off;'"}
  requires: [web-ip]
  limits: {restartLimit: 2}
---
kind: Group
name: db
systemList: [n2, n3]
autoStartList: [n2]
resources:
- name: db-server
  type: Process
  attributes: {PathName: /usr/bin/postgres}
