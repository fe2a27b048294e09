# Online at both sites: the disk group, and this site's member of the replica.
kind: Group
name: replication
systemList: {{.Nodes}}
autoStartList: {{.Nodes}}
dependsOn:
- {group: cvm, location: local, rigidity: soft}
resources:
- name: disks
  type: DiskGroup
  attributes: {DiskGroup: data}
- name: replica
  type: Replica
  requires: [disks]
  attributes: {DiskGroup: data}
---
# Online at one site, where a person starts it.
kind: Group
name: database
systemList: {{.Nodes}}
dependsOn:
- {group: replication, location: local, rigidity: hard}
resources:
- name: role
  type: ReplicaPrimary
  attributes: {DiskGroup: data}
- name: volume
  type: Volume
  requires: [role]
  attributes: {DiskGroup: data, Volume: db}
- name: files
  type: Mount
  requires: [volume]
  attributes: {MountPoint: {{.Mount}}, BlockDevice: {{.Device}}, FSType: ext4, CreateMountPoint: "true"}
- name: address
  type: IP
  requires: [role]
  attributes: {Address: {{.Address}}/24, Device: eth0}
- name: server
  type: {{.Type}}
  requires: [files, address]
  attributes: {{.Attributes}}
