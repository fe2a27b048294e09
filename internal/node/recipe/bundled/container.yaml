kind: Recipe
name: container
description: A container from an image that each node has, with a directory on a mirror.
storage: files
disksOptional: true
address: optional
from: a directory with the container's data
parameters:
- {name: image, required: true, description: Image in podman's storage of each node.}
- {name: datadir, kind: path, description: Where the container keeps its data. It needs disks.}
- {name: owner, default: "0:0", description: "UID:GID of a new data directory."}
- {name: command, kind: text, description: Its first process; else that of the image.}
- {name: environment, kind: text, description: "Variables, as in A=1 B=2."}
- {name: memory, description: "Limit of its memory, such as 512M."}
- {name: health, kind: text, description: Command in it that must exit with 0.}
- {name: stop_wait, default: 30s, description: Time between the request to end and the kill.}
- {name: ports, kind: text, description: "Ports to open for clients, as in 80 443 53/udp 8000-8010."}
clientPorts: ["${ports}"]
programs:
- {name: podman, package: podman}
- {name: runc crun, package: crun}
checks:
- name: digest
  title: the image is the same
  script: |
    podman image inspect --format '{{.Id}}' -- "$image" 2>/dev/null ||
      { echo "the image is missing: run podman pull $image"; exit 1; }
- title: the disks and the data directory go together
  firstNode: true
  script: |
    [ -n "$datadir" ] || [ -z "$data" ] || { echo "say where it keeps its data: --set datadir=PATH"; exit 1; }
    [ -z "$datadir" ] || [ -n "$data" ] || { echo "datadir needs disks: name them with --disk"; exit 1; }
initialize: |
  chown "$owner" "$new"
groups:
- name: ${name}
  resources:
  - name: ${name}-container
    type: Container
    requires: ["${name}-files", "${name}-address"]
    attributes:
      Image: ${image}
      Mounts: ${data}:${datadir}
      Command: ${command}
      Environment: ${environment}
      Memory: ${memory}
      StopWait: ${stop_wait}
      HealthCommand: ${health}
client: ${ip}
