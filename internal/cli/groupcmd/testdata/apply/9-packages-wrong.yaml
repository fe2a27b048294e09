kind: Package
name: billing
nodeName: [n2, n4]
ipAddress: [10.0.0.80]
services: [{name: app, cmd: billing}]
dependencies: [{name: a, package: bilings, location: nowhere}]
---
kind: Group
name: front
systemList: [n3]
prerequisites: {licences: 1}
dependsOn: [{group: web, rigidity: hard}, {group: front}]
