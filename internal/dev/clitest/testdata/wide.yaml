kind: Cluster
name: shop
---
kind: Node
name: n1
site: east
links: [{name: net1, address: 10.0.1.1}]
capacity: {cpu: 100, memory: 4096}
limits: {licences: 2}
---
kind: Node
name: n2
site: east
links: [{name: net1, address: 10.0.1.2}]
capacity: {cpu: 100, memory: 4096}
reservedCapacity: {cpu: 10}
---
kind: Node
name: n3
site: west
links: [{name: net1, address: 10.0.1.3}]
capacity: {cpu: 50}
---
# A failover group on a database.
kind: Group
name: shop
systemList: [n1, n2, n3]
autoStartList: [n1]
failOverPolicy: load
load: {cpu: 30}
owner: ops@example.org
dependsOn:
- {group: db, location: global, rigidity: firm}
- {group: watch, location: local, rigidity: soft}
resources:
- {name: shop-ip, type: IP, attributes: {Address: 10.0.0.9/24, Device: eth0}}
- {name: shop-server, type: Process, attributes: {PathName: /usr/sbin/nginx}, requires: [shop-ip], limits: {restartLimit: 2}}
---
kind: Group
name: db
systemList: [n2, n3]
autoStartList: [n2]
load: {cpu: 40, memory: 1024}
resources:
- {name: db-server, type: Process, attributes: {PathName: /usr/bin/postgres}}
---
# On all nodes.
kind: Group
name: watch
parallel: true
systemList: [n1, n2, n3]
autoStartList: [n1, n2, n3]
resources:
- {name: watch-server, type: Process, attributes: {PathName: /usr/bin/watcher}}
---
# One in each zone.
kind: Group
name: cache
hybrid: true
systemList: [n1, n2, n3]
systemZones: {n1: 1, n2: 1, n3: 2}
autoStartList: [n1, n3]
resources:
- {name: cache-server, type: Process, attributes: {PathName: /usr/bin/cache}}
