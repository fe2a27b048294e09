# Prints the time of a first backup and of a restore beside restic's, what a backup costs PostgreSQL, and iod's memory.
# It needs mount and PID namespaces of its own.
set -eu
dir=$(mktemp -d /var/tmp/holdfast-backups.XXXXXX)
elsewhere=$(mktemp -d /dev/shm/holdfast-backups.XXXXXX) # stands for another machine
chmod 755 "$dir"
holdfast=$PWD/bin/holdfast
programs=$(ls -d /usr/lib/postgresql/*/bin | tail -n 1)
export HOLDFAST_API=$dir/run/api.sock RESTIC_PASSWORD=benchmark RESTIC_REPOSITORY=$dir/restic
export RESTIC_CACHE_DIR=$dir/cache
holdfast() { "$holdfast" "$@" >/dev/null; }
postgres() { setpriv --reuid=postgres --regid=postgres --init-groups "$programs/$1" "${@:2}"; }
settings="-h '' -k $dir/mnt -c max_wal_size=256MB"
database() { postgres pg_ctl -s -w -D "$dir/mnt/db" -o "$settings" -l "$dir/mnt/log" "$1"; }

finish() {
	postgres pg_ctl -s -D "$dir/mnt/db" -m immediate stop || true
	umount "$dir/mnt" || true
	holdfast volume detach bench/db || true
	rm -rf "$dir" "$elsewhere"
}
trap finish EXIT

cd /
"$holdfast" volumed --state-dir "$dir/state" --run-dir "$dir/run" 2>"$dir/log" &
until holdfast dg list 2>/dev/null; do kill -0 $!; sleep 0.1; done
truncate -s 6G "$dir/disk"
holdfast dg create bench --level 2 --init "$dir/disk"
holdfast volume create bench/db --size 2G
device=$("$holdfast" volume attach bench/db)
mkfs.ext4 -q -E lazy_itable_init=0,lazy_journal_init=0 "$device"
mkdir "$dir/mnt"
mount "$device" "$dir/mnt"
chown postgres "$dir/mnt"
postgres initdb --no-sync --auth=trust "$dir/mnt/db" >/dev/null
database start
postgres pgbench -q -i -s 40 -h "$dir/mnt" postgres 2>/dev/null
head -c 600M /dev/urandom >"$dir/mnt/pictures" # pgbench's rows compress far better than real data
database stop
umount "$dir/mnt"
dd if="$device" of="$dir/image" bs=1M conv=sparse,fsync status=none

memory() { awk '/^VmRSS/ { printf "%.0f MiB", $2 / 1024 }' "/proc/$(cat "$dir/run/iod.lock")/status"; }
median() { sort -n "$dir/$1" | sed -n 2p; }

# seconds FILE COMMAND...: the time includes making the result durable.
seconds() {
	local begun=$EPOCHREALTIME
	"${@:2}" >/dev/null 2>>"$dir/log"
	sync -f "$dir"
	awk -v begun="$begun" -v now="$EPOCHREALTIME" 'BEGIN { print now - begun }' >>"$dir/$1"
}

# begin_anew REPOSITORY: the next backup is a first one, and the volume has no snapshot.
begin_anew() {
	rm -rf "$dir/backups" "$dir/restic" "$dir/cache" "$dir/restored" "$dir/restored.img" "$1"
	for snapshot in $("$holdfast" snapshot list | awk '$1 ~ /^bench\// { print $1 }'); do
		holdfast volume delete "$snapshot" --purge --force --yes
	done
	holdfast backup init "$1" --key-file "$dir/key" 2>/dev/null
	sync -f "$dir"
}

before=$(memory)
for _ in 1 2 3; do
	begin_anew "$dir/backups"
	restic -q init
	seconds backup.holdfast holdfast backup create "$dir/backups" bench/db --key-file "$dir/key"
	seconds backup.restic restic -q backup "$dir/image"
	seconds restore.holdfast holdfast backup restore "$dir/backups" --to-file "$dir/restored.img" --key-file "$dir/key"
	seconds restore.restic restic -q restore latest --target "$dir/restored"
	cmp "$dir/image" "$dir/restored.img"
done
for work in backup restore; do
	echo "$work $(median $work.holdfast) $(median $work.restic)" |
		awk '{ printf "%s: %.1f s; restic %.1f s; speed %.2f x\n", $1, $2, $3, $3 / $2 }'
done
echo "iod: $before before the backups, $(memory) after them"

mount "$device" "$dir/mnt"
database start
transactions() { postgres pgbench -n -N -M prepared -c "$1" -T 8 -h "$dir/mnt" postgres | awk '/^tps/ { print $3 }'; }
for clients in 1 8; do
	rm -f "$dir"/rates.*
	for _ in 1 2 3; do
		begin_anew "$elsewhere/backups"
		transactions $clients >>"$dir/rates.alone"
		# A schedule has this niceness.
		nice -n 15 "$holdfast" backup create "$elsewhere/backups" bench/db --key-file "$dir/key" &>/dev/null &
		transactions $clients >>"$dir/rates.during"
		kill -TERM $! # it fails if the backup has ended too early
		wait $! || true
		begin_anew "$elsewhere/backups"
		holdfast volume snapshot bench/db=control
		transactions $clients >>"$dir/rates.snapshot"
	done
	echo "$clients $(median rates.alone) $(median rates.during) $(median rates.snapshot)" | awk '{
		printf "pgbench %d: alone %.0f/s; during a backup %.2f x; with a new snapshot %.2f x\n", $1, $2, $3/$2, $4/$2 }'
done
