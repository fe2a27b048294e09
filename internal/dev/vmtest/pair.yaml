# The cluster of pair.go. The lock manager of GFS2 uses the first link, and heartbeats use both.
kind: Cluster
name: machines
timers: {peerinact: 10s}
seedNodes: 2
---
kind: Node
name: n1
links: [{name: a, address: 10.9.0.1}, {name: b, address: 10.9.1.1}]
---
kind: Node
name: n2
links: [{name: a, address: 10.9.0.2}, {name: b, address: 10.9.1.2}]
---
kind: Group
name: cvm
parallel: true
systemList: [n1, n2]
autoStartList: [n1, n2]
resources:
- {name: vold, type: VolumeDaemon}
- {name: cluster, type: CVMCluster, requires: [vold]}
