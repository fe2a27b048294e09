# Prints what iod has in memory, in MiB, as volumes are added and used. It needs mount and PID namespaces of its own.
set -eu
dir=$(mktemp -d /var/tmp/holdfast-memory.XXXXXX)
holdfast() { bin/holdfast --api "$dir/run/api.sock" "$@" >/dev/null; }

volumes=0
finish() {
	for v in $(seq "$volumes"); do holdfast volume detach "benchmemory/v$v" || true; done
	rm -rf "$dir"
}
trap finish EXIT

attachUpTo() {
	while [ "$volumes" -lt "$1" ]; do
		volumes=$((volumes + 1))
		holdfast volume create "benchmemory/v$volumes" --size "$2" --mirrors 2
		holdfast volume attach "benchmemory/v$volumes"
	done
}

report() {
	awk -v what="$1" '/^RssFile/ { program = $2 } /^VmRSS/ { all = $2 }
		END { printf "%-40s all %4d, the program %4d, the rest %4d\n", what, all/1024, program/1024, (all-program)/1024 }
	' "/proc/$(pgrep -f 'holdfast iod')/status"
}

bin/holdfast volumed --state-dir "$dir/state" --run-dir "$dir/run" 2>"$dir/log" &
until holdfast dg list 2>/dev/null; do kill -0 $!; sleep 0.1; done
truncate -s 2G "$dir"/disk{0,1}
holdfast dg create benchmemory --init "$dir"/disk{0,1}
report "no volumes"

attachUpTo 4 200M
report "4 mirrors as block devices"

fio --ioengine=libaio --direct=1 --rw=randrw --bs=4k --iodepth=32 --time_based --runtime=8 \
	$(for v in 1 2 3 4; do echo "--name=v$v --filename=/dev/holdfast/benchmemory/v$v"; done) >/dev/null &
sleep 6
report "the same, at depth 32 on each"
wait $!

attachUpTo 50 16M
report "50 mirrors as block devices"
