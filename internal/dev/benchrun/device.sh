# Prints the rates of fio and pgbench on Holdfast's block devices, as multiples of those on a bare loop device on the
# same disk. It needs mount and PID namespaces of its own.
set -eu
dir=$(mktemp -d /var/tmp/holdfast-pgbench.XXXXXX)
chmod 755 "$dir"
holdfast=$PWD/bin/holdfast
programs=$(ls -d /usr/lib/postgresql/*/bin | tail -n 1)
holdfast() { "$holdfast" --api "$dir/run/api.sock" "$@"; }
postgres() { setpriv --reuid=postgres --regid=postgres --init-groups "$programs/$1" "${@:2}"; }
declare -A device
kinds="bare one two"

finish() {
	for kind in $kinds; do
		postgres pg_ctl -s -D "$dir/$kind/db" -m immediate stop || true
		umount "$dir/$kind" || true
	done
	losetup -d "${device[bare]}" || true
	for kind in one two; do holdfast volume detach "benchpg/$kind" >/dev/null || true; done
	rm -rf "$dir"
}
trap finish EXIT

cd /
"$holdfast" volumed --state-dir "$dir/state" --run-dir "$dir/run" 2>"$dir/log" &
until holdfast dg list >/dev/null 2>&1; do kill -0 $!; sleep 0.1; done
truncate -s 2G "$dir"/disk{0,1}
truncate -s 600M "$dir/bare.img"
holdfast dg create benchpg --init "$dir"/disk{0,1} >/dev/null
holdfast volume create benchpg/one --size 600M >/dev/null
holdfast volume create benchpg/two --size 600M --mirrors 2 >/dev/null
device[bare]=$(losetup --find --show --direct-io=on "$dir/bare.img")
device[one]=$(holdfast volume attach benchpg/one)
device[two]=$(holdfast volume attach benchpg/two)

# compare TITLE COMMAND... prints the median rates of three turns. The command gets the kind as its last word.
compare() {
	rm -f "$dir"/rates.*
	for _ in 1 2 3; do
		for kind in $kinds; do
			sync -f "$dir" # or a volume's first flush would write what the bare device has left in the disk's cache
			"${@:2}" $kind >>"$dir/rates.$kind"
		done
	done
	echo "$(median bare) $(median one) $(median two)" |
		awk -v title="$1" '{ printf "%s: bare %.0f/s; one copy %.2f x; mirror %.2f x\n", title, $1, $2/$1, $3/$1 }'
}
median() { sort -n "$dir/rates.$1" | sed -n 2p; }

requests() {
	fio --name=job --direct=1 --ioengine=libaio --norandommap --randrepeat=0 --time_based --runtime=1 --minimal \
		"${@:1:$#-1}" --filename="${device[${!#}]}" | awk -F';' '{ print $8 + $49 }' # reads and writes a second
}
transactions() { postgres pgbench -n -N -M prepared -c $1 -T 2 -h "$dir/$2" postgres | awk '/^tps/ { print $3 }'; }

for kind in $kinds; do
	dd if=/dev/zero of="${device[$kind]}" bs=1M count=600 oflag=direct conv=fsync status=none # no run allocates
done
compare "4 KiB reads, depth 1" requests --rw=randread --bs=4k
compare "4 KiB writes, depth 1" requests --rw=randwrite --bs=4k
compare "4 KiB writes, depth 32" requests --rw=randwrite --bs=4k --iodepth=32
compare "4 KiB writes, a flush after each" requests --rw=randwrite --bs=4k --fsync=1
compare "1 MiB writes in order" requests --rw=write --bs=1M --iodepth=4

for kind in $kinds; do
	mkfs.ext4 -q -E nodiscard,lazy_itable_init=0,lazy_journal_init=0 "${device[$kind]}"
	mkdir "$dir/$kind"
	mount "${device[$kind]}" "$dir/$kind"
	chown postgres "$dir/$kind"
	postgres initdb --no-sync --auth=trust "$dir/$kind/db" >/dev/null
	postgres pg_ctl -s -w -D "$dir/$kind/db" -o "-h '' -k $dir/$kind" -l "$dir/$kind/log" start
	postgres pgbench -q -i -s 8 -h "$dir/$kind" postgres 2>/dev/null
done
compare "pgbench, 1 client" transactions 1
compare "pgbench, 8 clients" transactions 8
