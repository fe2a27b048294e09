kind: Recipe
name: postgresql-replicated
description: PostgreSQL with a copy on each node, which needs no disks of its own. Holdfast promotes one copy.
storage: local
address: required
addressRequires: ["${name}-role"]
from: a data directory of PostgreSQL
parameters:
- {name: version, kind: number, description: Major version; else the newest that the first node has.}
- {name: port, kind: port, default: "5432", description: Port for clients.}
- {name: clients, kind: network, default: "${network}", description: Network from which clients may log in.}
- {name: locale, default: C.UTF-8, description: Locale of a new database. Each node needs it.}
- name: replication
  words: [synchronous, strict, asynchronous]
  default: synchronous
  description: When a commit is acknowledged.
programs:
- name: /usr/lib/postgresql/*/bin/initdb /usr/lib/postgresql?*/bin/initdb /usr/pgsql-*/bin/initdb initdb
  package: postgresql
- {name: setpriv, package: util-linux}
users: [postgres]
ports: ["${port}"]
clientPorts: ["${port}"]
peerPorts: ["${port}"]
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
    case $name in postgres | template[01] | public | none | pg | pg_*)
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
secrets: [password, copies_password]
prepare: |
  chown postgres: "$dir"
  setpriv --reuid postgres --regid postgres --init-groups sh -eu <<'SCRIPT'
  umask 077
  touch ~postgres/.pgpass
  sed -i "/^\*:\*:\*:${name}_copies:/d" ~postgres/.pgpass
  printf '%s\n' "*:*:*:${name}_copies:$copies_password" | cat - ~postgres/.pgpass >~postgres/.pgpass.new
  sync ~postgres/.pgpass.new
  mv ~postgres/.pgpass.new ~postgres/.pgpass
  sync ~postgres
  SCRIPT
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
  CREATE USER "${name}_copies" SUPERUSER REPLICATION PASSWORD '$copies_password'
  SQL
  for node in $hosts; do
    case $node in *:*) node=$node/128 ;; *) node=$node/32 ;; esac
    sed -i "1i host all,replication ${name}_copies $node scram-sha-256" "$new/pg_hba.conf"
  done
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
  echo "wal_log_hints = on" >>"$new/postgresql.conf"
  $postgres "$bin/postgres" --single -F -D "$new" -c exit_on_error=on -c log_min_error_statement=panic \
    -c password_encryption=scram-sha-256 postgres >/dev/null <<SQL
  CREATE USER "${name}_copies" SUPERUSER REPLICATION PASSWORD '$copies_password'
  SQL
  for node in $hosts; do
    case $node in *:*) node=$node/128 ;; *) node=$node/32 ;; esac
    sed -i "1i host all,replication ${name}_copies $node scram-sha-256" "$new/pg_hba.conf"
  done
cleanup: |
  [ ! -e ~postgres/.pgpass ] ||
    setpriv --reuid postgres --regid postgres --init-groups sed -i "/^\*:\*:\*:${name}_copies:/d" ~postgres/.pgpass
groups:
- name: ${name}-copies
  parallel: true
  resources:
  - name: ${name}-server
    type: PostgreSQL
    attributes:
      DataDir: ${data}
      Port: ${port}
      LeaderHosts: ${hosts}
      ReplicationUser: ${name}_copies
      Rewind: true
      Reclone: true
      Options: -c listen_addresses=*
- name: ${name}
  dependsOn: [{group: "${name}-copies"}]
  resources:
  - name: ${name}-role
    type: Leader
    attributes: {Resource: "${name}-server", Replication: "${replication}"}
client: psql postgresql://${name}:${password}@${host}:${port}/${name}
adoptedClient: psql -h ${ip} -p ${port} -U USER DATABASE
