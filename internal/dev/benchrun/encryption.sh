# Prints the speed of the cipher beside OpenSSL's, and that of an encrypted volume as a multiple of a plain one. The
# disks are in memory. It needs mount and PID namespaces of its own.
set -eu
openssl speed -evp aes-256-xts -bytes 4096 -seconds 1 2>/dev/null | tail -n 2
go test -run '^$' -bench Engines -benchtime 300ms ./internal/volume/xts | grep ^Benchmark

dir=$(mktemp -d /dev/shm/holdfast-encryption.XXXXXX)
chmod 755 "$dir"
holdfast=$PWD/bin/holdfast
programs=$(ls -d /usr/lib/postgresql/*/bin | tail -n 1)
holdfast() { "$holdfast" --api "$dir/run/api.sock" "$@"; }
postgres() { setpriv --reuid=postgres --regid=postgres --init-groups "$programs/$1" "${@:2}"; }
kinds="plain encrypted"

finish() {
	for kind in $kinds; do
		postgres pg_ctl -s -D "$dir/$kind/db" -m immediate stop || true
		umount "$dir/$kind" || true
		holdfast volume detach "benchkey/$kind" >/dev/null || true
	done
	rm -rf "$dir"
}
trap finish EXIT

cd /
"$holdfast" volumed --state-dir "$dir/state" --run-dir "$dir/run" 2>"$dir/log" &
until holdfast dg list >/dev/null 2>&1; do kill -0 $!; sleep 0.1; done
truncate -s 900M "$dir/disk"
holdfast dg create benchkey --level 4 --init "$dir/disk" >/dev/null
holdfast volume create benchkey/plain --size 400M >/dev/null
holdfast volume create benchkey/encrypted --size 400M --encrypt >/dev/null

# compare TITLE COMMAND...: the command gets a kind, and prints a rate.
compare() {
	rm -f "$dir"/rates.*
	for _ in 1 2 3 4 5; do
		for kind in $kinds; do "${@:2}" "$kind" >>"$dir/rates.$kind"; done
	done
	echo "$(sort -n "$dir/rates.plain" | sed -n 3p) $(sort -n "$dir/rates.encrypted" | sed -n 3p)" |
		awk -v title="$1" '{ printf "%s: plain %.0f/s; encrypted %.2f x\n", title, $1, $2/$1 }'
}

requests() {
	fio --name=job --ioengine=nbd --uri="nbd+unix:///?socket=$dir/run/nbd/benchkey/$4" --rw="$1" --bs="$2" \
		--iodepth="$3" --time_based --runtime=1 --minimal | awk -F ';' 'NF > 49 { print $8 + $49 }'
}

transactions() { postgres pgbench -n -N -M prepared -c "$1" -T 2 -h "$dir/$2" postgres | awk '/^tps/ { print $3 }'; }

for kind in $kinds; do # no run allocates, and none reads holes
	fio --name=fill --ioengine=nbd --uri="nbd+unix:///?socket=$dir/run/nbd/benchkey/$kind" --rw=write --bs=1M >/dev/null
done
for job in "randread 4k 1" "randwrite 4k 1" "randread 4k 32" "randwrite 4k 32" "read 1M 4" "write 1M 4"; do
	compare "$job" requests $job
done

for kind in $kinds; do
	device=$(holdfast volume attach "benchkey/$kind")
	mkfs.ext4 -q -E nodiscard,lazy_itable_init=0,lazy_journal_init=0 "$device"
	mkdir "$dir/$kind"
	mount "$device" "$dir/$kind"
	chown postgres "$dir/$kind"
	postgres initdb --no-sync --auth=trust "$dir/$kind/db" >/dev/null
	postgres pg_ctl -s -w -D "$dir/$kind/db" -o "-h '' -k $dir/$kind -c max_wal_size=96MB" -l "$dir/$kind/log" start
	postgres pgbench -q -i -s 4 -h "$dir/$kind" postgres 2>/dev/null
done
sync -f "$dir/plain" "$dir/encrypted"
for clients in 1 8; do compare "pgbench $clients" transactions $clients; done
