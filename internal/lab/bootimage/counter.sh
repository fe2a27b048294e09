#!/bin/busybox sh
# The first process of the counting guest. Its page says BOOT:COUNT, and shows only counts that the disk has.
/bin/busybox --install -s /bin
mkdir -p /proc /sys /dev /var/run /www
mount -t proc proc /proc
mount -t sysfs sys /sys
mount -t devtmpfs dev /dev
for module in /modules/*; do insmod "$module"; done
ip address add "$address" dev eth0
ip link set eth0 up
for keys in /dev/input/event*; do
	(dd if="$keys" of=/dev/null bs=24 count=1 && poweroff -f) & # one of them is the power button
done
read -r boot </proc/sys/kernel/random/boot_id
boot=${boot%%-*}

stored() { dd if=/dev/vda bs=4096 count=1 iflag=direct 2>/dev/null | tr -dc 0-9; }
show() { echo "$boot:$1" >/www/next && mv /www/next /www/index.html; }

count=$(stored)
show "${count:-0}"
httpd -h /www
qemu-ga --path /dev/vport*p1 &
# A second writer, a lost write or a stale copy of this guest makes disk and memory differ.
while test "$(stored)" = "$count" &&
	echo $((count + 1)) | dd of=/dev/vda bs=4096 conv=sync,notrunc,fsync 2>/dev/null; do
	count=$((count + 1))
	show "$count"
	sleep 0.5
done
show damaged
while :; do sleep 1000; done
