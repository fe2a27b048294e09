#!/bin/sh -e
# libvirtnode.sh DIR NAMESPACE runs libvirtd on a node of a lab, with its usual paths in DIR. Unlike that of private.sh,
# it sees what the node mounts below /var/lib/libvirt. NAMESPACE is the machine's, in which this must not mount.
test "$(readlink /proc/self/ns/mnt)" != "$2"
mkdir -p "$1/lib/holdfast" "$1/lib/libvirt" "$1/lib/swtpm-localca" "$1/etc" "$1/log" "$1/../libvirt-cache"
cd "$1"
mount -n --rbind /var/lib/holdfast lib/holdfast
mount -n --rbind lib /var/lib
mount -n --make-rshared /var/lib
cat >etc/libvirtd.conf <<END
host_uuid="$(cat /proc/sys/kernel/random/uuid)"
auth_unix_rw="none"
auth_unix_ro="none"
END
cat >etc/qemu.conf <<END
user="root"
group="root"
swtpm_user="root"
swtpm_group="root"
security_driver="none"
stdio_handler="file"
cgroup_controllers=[]
namespaces=[]
END
{ cat /etc/passwd && echo libvirt-qemu:x:64055:64055::/:/bin/false; } >passwd
{ cat /etc/group && echo libvirt-qemu:x:64055: && echo kvm:x:64056:; } >group
exec unshare -m --propagation slave sh -ec '
for pair in passwd:/etc/passwd group:/etc/group etc:/etc/libvirt log:/var/log ../libvirt-cache:/var/cache; do
	mount -n --bind "${pair%:*}" "${pair#*:}"
done
# libvirt probes each QEMU that it finds.
for other in /usr/bin/qemu-system-*; do
	test "$other" -ef /usr/bin/qemu-system-x86_64 || mount -n --bind /dev/null "$other"
done
mount -n -t tmpfs none /sys/fs/cgroup
PATH=$PATH:/usr/sbin exec libvirtd'
