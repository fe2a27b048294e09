kind: Group
name: mail
systemList: [n3, n1]
resources:
- name: mail-ip
  type: IP
  attributes: {Address: 10.0.0.10/24, Device: eth0}
- name: mail-server
  type: Process
  attributes: {PathName: /usr/sbin/postfix, Arguments: start-fg}
  requires: [mail-ip]
