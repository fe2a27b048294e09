kind: Package
name: billing
nodeName: [n2, n1]
priority: 40
ipAddress: [10.0.0.80/24]
services: [{name: app, cmd: /usr/local/bin/billing, restart: 3}]
---
kind: Group
name: front
systemList: [n1, n2, n3]
dependsOn: [{group: billing, location: global, rigidity: soft}]
resources:
- {name: front-server, type: Process, attributes: {PathName: /usr/local/bin/front}}
