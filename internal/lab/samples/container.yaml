# A web server inside of a container, whose root file system lies on a mirror over disks of both nodes.
kind: Group
name: counter
systemList: {{.Nodes}}
autoStartList: {{.Nodes}}
dependsOn:
- {group: cvm, location: local, rigidity: soft}
resources:
- name: disks
  type: DiskGroup
  attributes: {DiskGroup: data}
- name: files
  type: Mount
  requires: [disks]
  attributes: {MountPoint: {{.Mount}}, BlockDevice: {{.Device}}, FSType: ext4, CreateMountPoint: "true"}
- name: address
  type: IP
  attributes: {Address: {{.Address}}/24, Device: eth0}
- name: box
  type: Container
  requires: [files]
  attributes:
    RootFS: {{.Mount}}
    Command: /bin/sh -c 'trap exit TERM; sleep 365d & wait'
- name: server
  type: Process
  requires: [box, address]
  attributes: {Inside: box, PathName: /bin/httpd, Arguments: -f -h /www}
