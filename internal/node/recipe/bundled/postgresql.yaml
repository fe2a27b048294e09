kind: Recipe
name: postgresql
description: PostgreSQL on a mirror, with a database and a user that have the name of the service.
storage: files
address: required
from: a data directory of PostgreSQL
parameters:
- {name: version, kind: number, description: Major version; else the newest that the first node has.}
- {name: port, kind: port, default: "5432", description: Port for clients.}
- {name: clients, kind: network, default: "${network}", description: Network from which clients may log in.}
- {name: locale, default: C.UTF-8, description: Locale of a new database. Each node needs it.}
programs:
- name: /usr/lib/postgresql/*/bin/initdb /usr/lib/postgresql?*/bin/initdb /usr/pgsql-*/bin/initdb initdb
  package: postgresql
- {name: setpriv, package: util-linux}
users: [postgres]
ports: ["${port}"]
listensAtAddress: true
clientPorts: ["${port}"]
units: [postgresql.service, postgresql@*.service, postgresql-*.service]
labelLike: {"${dir}": /var/lib/postgresql}
checks:
- name: major
  title: the version of PostgreSQL is supported
  firstNode: true
  script: |
    if [ -n "$from" ]; then
      major=$(cat "$from/PG_VERSION" 2>/dev/null) || { echo "$from is no data directory of PostgreSQL"; exit 1; }
      [ "${version:-$major}" = "$major" ] || { echo "$from has data of version $major: leave out version"; exit 1; }
    else
      major=${version:-$(for p in /usr/lib/postgresql/*/bin/initdb /usr/lib/postgresql?*/bin/initdb \
        /usr/pgsql-*/bin/initdb initdb; do
        "$p" --version 2>/dev/null | grep -oE '[0-9]+' | head -1; done | sort -n | tail -1)}
    fi
    [ "${major%%.*}" -ge 13 ] || { echo "PostgreSQL $major is not supported: use version 13 or later"; exit 1; }
    echo "$major"
- name: bin
  title: that version is installed
  script: |
    for p in "/usr/lib/postgresql/$major/bin/initdb" "/usr/lib/postgresql$major/bin/initdb" \
      "/usr/pgsql-$major/bin/initdb" "$(command -v initdb)"; do
      if "$p" --version 2>/dev/null | grep -qE "\) $major\b"; then dirname "$p"; exit; fi
    done
    echo "PostgreSQL $major is not installed: install it, or choose another with --set version=NUMBER"; exit 1
- title: a database may be called as the service
  firstNode: true
  script: |
    case $name in postgres | template[01] | public | none | pg_*)
      echo "PostgreSQL reserves the name $name: choose another"; exit 1
    esac
- title: no instance of the distribution is in use
  script: |
    for d in /var/lib/postgresql/*/*/ /var/lib/pgsql/data/ /var/lib/pgsql/*/data/; do
      if [ -e "${d}postmaster.pid" ] && ! [ "$d" -ef "$from" ] &&
        [ "$(ls "${d}base" | grep -c '^[0-9]')" -gt 3 ]; then
        echo "PostgreSQL serves databases in $d: stop it, or take them in with --from"; exit 1
      fi
    done
- title: no data would stay behind
  firstNode: true
  script: |
    [ -n "$from" ] || exit 0
    [ ! -e "$from/standby.signal" ] || { echo "$from is a standby: take the data of its primary"; exit 1; }
    link=$(find "$from/" -mindepth 1 -type l -print -quit)
    [ -z "$link" ] || { echo "$link is a link, and what it leads to would stay behind: move that in first"; exit 1; }
secrets: [password]
initialize: |
  chown postgres: "$new"
  postgres="setpriv --reuid postgres --regid postgres --init-groups"
  $postgres "$bin/initdb" -E UTF8 --locale "$locale" --data-checksums --no-sync \
    --auth-local peer --auth-host scram-sha-256 "$new" >/dev/null
  echo "host all all $clients scram-sha-256" >>"$new/pg_hba.conf"
  [ "$major" -lt 14 ] || echo "recovery_init_sync_method = syncfs" >>"$new/postgresql.conf"
  $postgres "$bin/postgres" --single -F -D "$new" -c exit_on_error=on -c log_min_error_statement=panic \
    -c password_encryption=scram-sha-256 postgres >/dev/null <<SQL
  CREATE USER "$name" PASSWORD '$password'
  CREATE DATABASE "$name" OWNER "$name"
  SQL
adopt: |
  postgres="setpriv --reuid postgres --regid postgres --init-groups"
  rm -f "$new/postmaster.pid"
  # Debian keeps the settings apart from the data.
  for file in /etc/postgresql/*/*/postgresql.conf; do
    if [ "$(sed -n "s/^data_directory *= *'\([^']*\)'.*/\1/p" "$file" 2>/dev/null)" -ef "$from" ]; then
      cp -aL "$(dirname "$file")"/* "$new"
    fi
  done
  [ -e "$new/postgresql.conf" ] || { echo "$from has no postgresql.conf: copy its settings there"; exit 1; }
  sed -i -E 's/^\s*(data_directory|hba_file|ident_file|external_pid_file|stats_temp_directory)\b/#&/' \
    "$new/postgresql.conf"
  chown -R postgres: "$new"
  [ "$($postgres "$bin/postgres" -D "$new" -C data_directory)" = "$new" ] ||
    { echo "a file that postgresql.conf includes sets data_directory: remove that line"; exit 1; }
  echo "host all all $clients scram-sha-256" >>"$new/pg_hba.conf"
reconfigure: |
  setpriv --reuid postgres --regid postgres --init-groups sh -eu <<'SH'
  cd "$data"
  umask 077
  new="host all all $clients scram-sha-256"
  awk -v old="host all all $old_clients scram-sha-256" -v new="$new" '{ print $0 == old ? new : $0 }' \
    pg_hba.conf >pg_hba.next
  grep -qwF -e "$clients" pg_hba.next || {
    rm pg_hba.next
    echo "the line for $old_clients in $data/pg_hba.conf was changed by hand: write $clients there first"; exit 1
  }
  sync pg_hba.next
  mv pg_hba.next pg_hba.conf
  SH
setPassword: |
  export PGPORT="$(sed -n 4p "$data/postmaster.pid")" PGHOST="$(sed -n 5p "$data/postmaster.pid")"
  setpriv --reuid postgres --regid postgres --init-groups psql -qXw -v ON_ERROR_STOP=1 postgres <<SQL
  SET log_statement = none; SET log_min_duration_statement = -1; SET log_min_error_statement = panic;
  SET password_encryption = 'scram-sha-256'; SET synchronous_commit = on;
  ALTER USER "$name" PASSWORD '$password';
  SQL
upgrade:
  running: |
    export PGPORT="$(sed -n 4p "$data/postmaster.pid")" PGHOST="$(sed -n 5p "$data/postmaster.pid")"
    found=$(setpriv --reuid postgres --regid postgres --init-groups psql -AtXwc 'SHOW server_version' postgres)
    echo "${found%% *}"
  installed: |
    for p in "/usr/lib/postgresql/$to/bin/" "/usr/lib/postgresql$to/bin/" "/usr/pgsql-$to/bin/" ""; do
      if "${p}postgres" --version 2>/dev/null | cut -d' ' -f3 | grep -xE "$to\.[0-9]+"; then exit; fi
    done
    echo "PostgreSQL $to is not installed: install it beside the present version"; exit 1
  convert: |
    postgres="setpriv --reuid postgres --regid postgres --init-groups"
    programs() {
      for p in "/usr/lib/postgresql/$1/bin" "/usr/lib/postgresql$1/bin" "/usr/pgsql-$1/bin" /usr/bin; do
        if "$p/postgres" --version 2>/dev/null | grep -qE "\) $1\b"; then echo "$p"; return; fi
      done
      echo "PostgreSQL $1 is not installed" >&2; exit 1
    }
    old=$(programs "$(tr -dc 0-9 <"$data/PG_VERSION")")
    bin=$(programs "$to")
    # The snapshot would not take those back.
    link=$(find "$data/pg_tblspc" "$data/pg_wal" -maxdepth 1 -type l -print -quit)
    [ -z "$link" ] || { echo "$link leads out of the data directory: upgrade by hand"; exit 1; }
    work=$(mktemp -d "$dir/upgrade.XXXXXX")
    chown postgres: "$work"
    cd "$work"
    ask() {
      echo "SELECT $1 AS answer FROM pg_database d WHERE datname = 'template0'" |
        $postgres "$old/postgres" --single -D "$data" postgres 2>/dev/null | sed -n 's/.*answer = "\([^"]*\)".*/\1/p'
    }
    set -- -E "$(ask 'pg_encoding_to_char(encoding)')" --lc-collate "$(ask datcollate)" --lc-ctype "$(ask datctype)" \
      --wal-segsize "$(ask "pg_size_bytes(current_setting('wal_segment_size')) >> 20")"
    if [ "$(ask "current_setting('data_checksums')")" = on ]; then set -- "$@" --data-checksums
    elif [ "$to" -ge 18 ]; then set -- "$@" --no-data-checksums
    fi
    $postgres "$bin/initdb" --no-sync --auth-local peer --auth-host reject "$@" new >/dev/null
    # Settings, certificates and whatever else a person has put there. The new server must start with them.
    for file in "$data"/*; do
      case ${file##*/} in
      *.conf | conf.d) $postgres cp -a "$file" new/ ;;
      postmaster.* | pg_* | backup_* | current_logfiles) ;;
      *) [ -e "new/${file##*/}" ] || $postgres cp -al "$file" new/ ;;
      esac
    done
    $postgres "$bin/postgres" -D new -C port >/dev/null
    $postgres "$bin/pg_upgrade" --link -b "$old" -B "$bin" -d "$data" -D "$work/new" -O '-c archive_mode=off' >said ||
      { grep -v ' ok$' said; find . -name '*.txt' -newer new/PG_VERSION -exec head -n 3 {} +; exit 1; }
    mv -T "$data" old
    mv -T new "$data"
    cd /
    rm -r "$work"
  finish: |
    export PGPORT="$(sed -n 4p "$data/postmaster.pid")" PGHOST="$(sed -n 5p "$data/postmaster.pid")"
    setpriv --reuid postgres --regid postgres --init-groups vacuumdb -qw --all --analyze-in-stages
groups:
- name: ${name}
  resources:
  - name: ${name}-server
    type: PostgreSQL
    requires: ["${name}-files", "${name}-address"]
    attributes:
      DataDir: ${data}
      Port: ${port}
      SocketDir: /run/postgresql-${socket_name}
      Options: -c listen_addresses=${ip}
client: psql postgresql://${name}:${password}@${host}:${port}/${name}
adoptedClient: psql -h ${ip} -p ${port} -U USER DATABASE
