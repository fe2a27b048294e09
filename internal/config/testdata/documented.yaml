# The cluster to which the samples of docs/ are applied.
kind: Cluster
name: shop
---
kind: Node
name: n1
links: [{name: net1, address: 10.0.1.1}, {name: net2, address: 10.0.2.1}]
capacity: {memory: 65536, cpu: 100}
---
kind: Node
name: n2
links: [{name: net1, address: 10.0.1.2}, {name: net2, address: 10.0.2.2}]
capacity: {memory: 65536, cpu: 100}
---
kind: Node
name: n3
links: [{name: net1, address: 10.0.1.3}, {name: net2, address: 10.0.2.3}]
capacity: {memory: 65536, cpu: 100}
---
kind: Group
name: db
systemList: [n1, n2, n3]
resources: [{name: db-server, type: Process, attributes: {PathName: /usr/sbin/db}}]
---
kind: Group
name: cvm
parallel: true
systemList: [n1, n2, n3]
resources:
- {name: cvm-vold, type: VolumeDaemon}
