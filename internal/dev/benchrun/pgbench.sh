# Prints pgbench's transactions a second on Holdfast's block devices, as multiples of those on a bare loop device on
# the same disk. It needs mount and PID namespaces of its own.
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

for kind in $kinds; do
	dd if=/dev/zero of="${device[$kind]}" bs=1M count=600 oflag=direct conv=fsync status=none # no run allocates
	mkfs.ext4 -q -E nodiscard,lazy_itable_init=0,lazy_journal_init=0 "${device[$kind]}"
	mkdir "$dir/$kind"
	mount "${device[$kind]}" "$dir/$kind"
	chown postgres "$dir/$kind"
	postgres initdb --no-sync --auth=trust "$dir/$kind/db" >/dev/null
	postgres pg_ctl -s -w -D "$dir/$kind/db" -o "-h '' -k $dir/$kind" -l "$dir/$kind/log" start
	postgres pgbench -q -i -s 8 -h "$dir/$kind" postgres 2>/dev/null
done
sync

median() { sort -n "$dir/rates.$1" | sed -n 2p; }
for clients in 1 8; do
	rm -f "$dir"/rates.*
	for _ in 1 2 3; do
		for kind in $kinds; do
			postgres pgbench -n -N -M prepared -c $clients -T 2 -h "$dir/$kind" postgres |
				awk '/^tps/ { print $3 }' >>"$dir/rates.$kind"
		done
	done
	echo "$clients $(median bare) $(median one) $(median two)" |
		awk '{ printf "%d clients: bare %.0f/s; one copy %.2f x; mirror %.2f x\n", $1, $2, $3/$2, $4/$2 }'
done
