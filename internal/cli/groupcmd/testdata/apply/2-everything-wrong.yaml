kind: Cluster
name: shop
timers: {heartbeat: 200ms, peertrouble: 1s}
---
kind: Group
name: mail
sytemList: [n1, n4]
autoStartList: [n2]
autoFailOver: "no"
resources:
- name: mail-ip
  type: IP
  attributes: {Adress: 10.0.0.10/24, Device: eth0}
- name: mail-ip2
  type: IP
  attributes: {Address: 10.0.0.9/16, Device: eth0}
- name: mail-server
  type: Proces
  attributes: {PathName: postfix}
  requires: [mail-filter, mail-ip3]
  limits: {monitorInterval: 5}
- name: mail-filter
  type: Process
  attributes: {PathName: /usr/bin/spamd}
  requires: [mail-server]
- name: web-ip
  type: NIC
  attributes: {Device: "eth 0"}
---
kind: Node
name: n5
links:
- {name: net2, address: 10.0.1.1}
