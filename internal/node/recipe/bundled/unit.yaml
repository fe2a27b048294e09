kind: Recipe
name: unit
description: A unit of systemd, with its data directory on a mirror.
storage: files
disksOptional: true
address: optional
from: a directory with the unit's data
parameters:
- {name: unit, required: true, description: "The unit, such as wiki.service."}
- {name: datadir, kind: path, description: "Where the unit keeps its data, such as /var/lib/wiki. It needs disks."}
- {name: ports, kind: text, description: "Ports to open for clients, as in 80 443 53/udp 8000-8010."}
clientPorts: ["${ports}"]
programs:
- {name: systemctl, package: systemd}
units: ["${unit}"]
labelLike: {"${data}": "${datadir}"}
checks:
- name: id
  title: the unit is installed
  script: |
    [ "$(systemctl show -P LoadState -- "$unit")" = loaded ] || { echo "there is no unit $unit: install it"; exit 1; }
    case $unit in holdfast*) echo "$unit is part of Holdfast: name another unit"; exit 1 ;; esac
    systemctl show -P Id -- "$unit"
- name: account
  title: the unit's user has the same uid and gid
  script: |
    if [ -n "$datadir" ] && [ "$(systemctl show -P DynamicUser "$id")" = yes ]; then
      echo "$id has DynamicUser=yes, and its uid may differ between nodes: give it a user"; exit 1
    fi
    user=$(systemctl show -P User "$id")
    uid=$(id -u "${user:-root}")
    echo "$uid:$(id -g "${user:-root}")"
- title: the disks and the data directory go together
  firstNode: true
  script: |
    [ -n "$datadir" ] || [ -z "$data" ] || { echo "say where $unit keeps its data: --set datadir=PATH"; exit 1; }
    [ -z "$datadir" ] || [ -n "$data" ] || { echo "datadir needs disks: name them with --disk"; exit 1; }
    [ -z "$datadir" ] || [ "$(realpath -m "$datadir")" = "${datadir%/}" ] ||
      { echo "$datadir is a link: write $(realpath -m "$datadir")"; exit 1; }
    [ -z "$datadir" ] || [ -n "$from" ] || [ -z "$(ls -A "$datadir" 2>/dev/null)" ] ||
      { echo "$datadir has files, which the mirror would hide: add --from $datadir, or move them away"; exit 1; }
- name: owner
  title: the data directory has the same owner
  script: |
    [ -n "$datadir" ] || exit 0
    ! mountpoint -q "$datadir" || { echo "something is mounted at $datadir: unmount it"; exit 1; }
    stat -c %u:%g "$datadir" 2>/dev/null || echo "$account"
prepare: |
  # Only the cluster may restart it: systemd would also do that on a node that is cut off.
  case $id in *.service)
    mkdir -p "/etc/systemd/system/$id.d"
    printf '[Service]\nRestart=no\n' >"/etc/systemd/system/$id.d/zz-holdfast-$name.conf"
    sync -f /etc/systemd/system
    systemctl daemon-reload
  esac
initialize: |
  chown "$owner" "$new"
  [ ! -d "$datadir" ] || chmod --reference "$datadir" "$new"
  [ ! -d "$datadir" ] || [ ! -e /sys/fs/selinux/enforce ] || chcon --reference "$datadir" "$new"
cleanup: |
  rm -f "/etc/systemd/system/$(systemctl show -P Id -- "$unit").d/zz-holdfast-$name.conf"
  systemctl daemon-reload
groups:
- name: ${name}
  resources:
  - name: ${name}-data
    type: Mount
    requires: ["${name}-files"]
    attributes: {MountPoint: "${datadir}", BlockDevice: "${data}", FSType: bind, CreateMountPoint: true}
  - name: ${name}-unit
    type: SystemdUnit
    requires: ["${name}-data", "${name}-address"]
    attributes: {Unit: "${id}"}
onlyWith: {"${name}-data": datadir}
client: ${ip}
