# Right in itself, but web runs.
kind: Group
name: web
systemList: [n2]
resources:
- name: web-nic
  type: NIC
  attributes: {Device: eth0}
