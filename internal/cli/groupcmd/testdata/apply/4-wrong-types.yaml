kind: Group
name: 12
systemList: n1
frozen: 1
resources: {name: x}
