kind: Recipe
name: cfs-nfs
description: An NFS export of a cluster file system. Its clients' locks bind all nodes, also while it moves.
address: required
addressRequires: ["${name}-server"]
parameters:
- {name: path, kind: path, required: true, description: Directory in a cluster file system.}
- {name: clients, kind: network, default: "${network}", description: Network whose machines may mount it.}
- {name: options, kind: text, default: rw, description: Options of exports(5).}
- {name: grace, kind: number, default: "90", description: Seconds for which a silent client keeps its locks.}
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
- title: the directory exists
  script: |
    [ -d "$path" ] || { echo "$path is no directory: mount its file system, and make it"; exit 1; }
    [ "$(readlink -f "$path")" = "$path" ] || { echo "$path has a symbolic link: name its target"; exit 1; }
cleanup: |
  holdfast fs forget-clients "$cfs_volume" || true # one node that mounts it is enough; else status warns
groups:
- name: ${name}
  dependsOn: [{group: "${cfs_group}", location: local, rigidity: firm}]
  resources:
  - name: ${name}-server
    type: CFSShare
    attributes: {PathName: "${path}", Client: "${clients}", Options: "${options}", GraceTime: "${grace}"}
client: mount -t nfs4 ${host}:${path} /mnt
