# packaging/build sets the variables, and runs nfpm in a directory with root/ and scripts/.
name: holdfast
arch: ${ARCH}
version: ${VERSION}
version_schema: none
section: admin
maintainer: Holdfast maintainers
homepage: https://github.com/holdfast-ha/holdfast
license: Apache-2.0
description: |-
  high-availability cluster and volume manager
  Holdfast keeps a service and its data when a process, a disk, a network
  or a machine fails.
contents:
- {src: root/usr, dst: /usr, type: tree}
- {src: root/etc/, dst: /etc, type: config|noreplace}
scripts:
  postinstall: scripts/postinstall
  preremove: scripts/preremove
  postremove: scripts/postremove
overrides:
  deb:
    depends: ["${DEB_LIBC}"]
  rpm:
    depends: ["${RPM_LIBC}", /bin/sh]
rpm:
  buildhost: reproducible
