kind: Cluster
name: shop
---
kind: Node
name: n1
site: east
links: [{name: net1, address: 10.0.1.1}, {name: net2, address: "10.0.2.1:7000"}]
capacity: {cpu: 8}
---
kind: Node
name: n2
links: [{name: net1, address: 10.0.1.2}, {name: net2, address: 10.0.2.2}]
---
kind: Node
name: n3
links: [{name: net1, address: 10.0.1.3}, {name: net2, address: 10.0.2.3}]
---
kind: Group
name: web
systemList: [n1, n2]
autoStartList: [n1, n2]
dependsOn: [{group: db, location: global, rigidity: soft}]
resources:
- {name: web-nic, type: NIC, attributes: {Device: eth0}, nodeAttributes: {n2: {Device: ens3}}}
- {name: web-ip, type: IP, attributes: {Address: 10.0.0.9/24, Device: eth0}, requires: [web-nic]}
- {name: web-server, type: Process, attributes: {PathName: /usr/sbin/nginx}, requires: [web-ip]}
---
kind: Group
name: db
systemList: [n2, n3]
autoStartList: [n2]
resources:
- {name: db-server, type: Process, attributes: {PathName: /usr/bin/postgres}}
---
kind: Group
name: watch
parallel: true
systemList: [n1, n2, n3]
resources:
- {name: watcher, type: Queue}
---
kind: ResourceType
name: Queue
ocf: {provider: acme, agent: queue}
supportedActions: [drain]
attributes:
- {name: Peers, kind: list}
- {name: Settings, kind: map}
- {name: Durable, kind: boolean}
- {name: Patience, kind: duration}
---
kind: Package
name: billing
nodeName: [n3, n1]
takeover: time
monitoredSubnets: [{subnet: 10.0.4.0/22}]
services: [{name: app, cmd: /usr/bin/billing, restart: -1}]
