#!/usr/bin/env -S unshare -mu sh -e
# private.sh DIR ADDRESS runs a libvirtd that sees nothing of this machine's libvirt. Its sockets are in
# DIR/run/libvirt, and it takes migrations at ADDRESS. Its hook is the shipped one, whose holdfast only notes its
# arguments in DIR/../announced.
hook=$(realpath "$(dirname "$0")/../../../../packaging/hooks/libvirt-qemu")
mkdir -p "$1"
cd "$1"
hostname "$(basename "$1")"
mkdir -p run/libvirt var/lib var/lock var/log var/cache etc/hooks/qemu.d silence bin
# The source tree may lie below a directory that is covered further down.
cp "$hook" bin/hook
# libvirt passes a hook little of its environment.
printf '#!/bin/sh\nHOLDFAST_SILENCE_DIR=%s/silence PATH=%s/bin:$PATH exec %s "$@"\n' "$1" "$1" "$1/bin/hook" \
	>etc/hooks/qemu.d/holdfast
printf '#!/bin/sh\necho "$(hostname) $*" >>%s/../announced\n' "$1" >bin/holdfast
chmod +x bin/holdfast etc/hooks/qemu.d/holdfast
printf 'API=https://cluster:7946\r\nNODE=n7\r\n' >silence/web
cat >etc/libvirtd.conf <<END
host_uuid="$(cat /proc/sys/kernel/random/uuid)"
auth_unix_rw="none"
auth_unix_ro="none"
END
cat >etc/qemu.conf <<END
user="root"
group="root"
security_driver="none"
stdio_handler="file"
cgroup_controllers=[]
namespaces=[]
migration_host="$2"
END
{ cat /etc/passwd && echo libvirt-qemu:x:64055:64055::/:/bin/false; } >passwd
{ cat /etc/group && echo libvirt-qemu:x:64055: && echo kvm:x:64056:; } >group
ln -sfn /run var/run
# libvirt probes each QEMU that it finds, and does so again and again beside a /dev/kvm that does not work. So it gets
# no KVM and one QEMU, and daemons in one directory share what they have learned.
mkdir -p dev ../libvirt-cache var/cache/libvirt
mount -n -t tmpfs none dev
cp -a --parents /dev/null /dev/zero /dev/random /dev/urandom /dev/net/tun .
mkdir dev/pts
mount -n -t devpts -o newinstance,ptmxmode=666 none dev/pts
ln -s pts/ptmx dev/ptmx
mount -n --bind ../libvirt-cache var/cache/libvirt
for other in /usr/bin/qemu-system-*; do
	test "$other" -ef /usr/bin/qemu-system-x86_64 || mount -n --bind /dev/null "$other"
done
for pair in passwd:/etc/passwd group:/etc/group etc:/etc/libvirt run:/run var:/var dev:/dev; do
	mount -n --rbind "${pair%:*}" "${pair#*:}"
done
mount -n -t tmpfs none /sys/fs/cgroup
PATH=$PATH:/usr/sbin exec libvirtd
