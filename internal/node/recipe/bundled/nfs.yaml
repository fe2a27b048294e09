kind: Recipe
name: nfs
description: An NFS export on a mirror. Clients keep their open files and locks when it moves.
storage: files
address: required
addressRequires: ["${name}-server"]
from: a directory whose files the export gets
parameters:
- {name: clients, kind: network, default: "${network}", description: Network whose machines may mount it.}
- {name: options, kind: text, default: rw, description: Options of exports(5).}
- {name: owner, default: "65534:65534", description: "UID:GID of a new export. Root of a client counts as 65534."}
programs:
- {name: exportfs, package: nfs-kernel-server}
- {name: rpc.mountd, package: nfs-kernel-server}
ports: ["2049"]
clientPorts: ["2049"]
units: [nfs-server.service]
checks:
- title: the kernel has an NFS server
  script: |
    grep -qw nfsd /proc/filesystems || modprobe -qn nfsd || { echo "the kernel lacks the module nfsd"; exit 1; }
- title: no server of the distribution is in use
  script: |
    [ -z "$(exportfs)" ] || { echo "this node has exports of its own: remove them first"; exit 1; }
- name: fsid
  title: the export has an identity
  script: |
    printf %s "$name" | md5sum | cut -c-32
initialize: |
  chown "$owner" "$new"
groups:
- name: ${name}
  resources:
  - name: ${name}-share
    type: Share
    requires: ["${name}-files"]
    attributes: {PathName: "${data}", Client: "${clients}", Options: "${options},fsid=${fsid}"}
  - name: ${name}-server
    type: NFS
    requires: ["${name}-share"]
    attributes: {StateDir: "${dir}/nfs-state"}
client: mount -t nfs4 ${host}:${data} /mnt
