# Unpacks Debian 13's Node.js and npm into the directory $1, with all their libraries, and makes $1/bin/node run them.
# Debian 12 has Node.js 18, which can't build the console.
set -eu
dir=$1
root=$dir/debian13
rm -rf "$dir"
mkdir -p "$dir/bin"
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' 'Label: Debian' | head -1)
LC_ALL=C mmdebstrap --quiet --variant=extract --aptopt='Acquire::Retries "5"' \
	--include=nodejs,npm trixie "$root" "$mirror"

# The program must load the C library that it was built for.
libraries=$root/usr/lib/$(gcc -print-multiarch)
patchelf --set-interpreter "$(echo "$libraries"/ld-linux*)" "$root/usr/bin/node"
patchelf --force-rpath --set-rpath "$libraries" "$root/usr/bin/node"

# Debian's build reads its own modules from /usr/share/nodejs. Only this program sees the newer ones there.
mkdir -p /usr/share/nodejs
ln -s "$root/usr/share/nodejs/npm/bin/npm-cli.js" "$dir/bin/npm"
cat >"$dir/bin/node" <<'WRAPPER'
#!/bin/sh
exec unshare --mount --propagation slave sh -c '
	mount --bind "$0/usr/share/nodejs" /usr/share/nodejs && exec "$0/usr/bin/node" "$@"' "${0%/*}/../debian13" "$@"
WRAPPER
chmod +x "$dir/bin/node"
