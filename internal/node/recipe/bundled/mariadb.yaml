kind: Recipe
name: mariadb
description: MariaDB on a mirror, with a database and a user that have the name of the service.
storage: files
address: required
from: a data directory of MariaDB
parameters:
- {name: port, kind: port, default: "3306", description: Port for clients.}
programs:
- {name: mariadbd /usr/libexec/mariadbd, package: mariadb-server}
- {name: mariadb-install-db, package: mariadb-server}
- {name: mariadb-admin, package: mariadb-client}
users: [mysql]
ports: ["${port}"]
listensAtAddress: true
clientPorts: ["${port}"]
appArmorProfiles: [mariadbd, usr.sbin.mariadbd, usr.sbin.mysqld]
appArmorPaths: ["${data}/", "${dir}/unfinished/", /run/mysqld/]
units: [mariadb.service, mariadb.socket]
labelLike: {"${data}": /var/lib/mysql}
checks:
- name: version
  title: the version of MariaDB is supported
  script: |
    version=$(PATH=$PATH:/usr/libexec mariadbd --no-defaults --version | grep -oE '[0-9]+\.[0-9]+' | head -1)
    printf '10.5\n%s\n' "$version" | sort -CV ||
      { echo "MariaDB $version is not supported: use 10.5 or later"; exit 1; }
    echo "$version"
- name: socket
  title: the socket has a name of its own
  script: |
    [ "$port$socket_name" = 3306 ] && echo /run/mysqld/mysqld.sock || echo "/run/mysqld/$name.sock"
- title: a database may be called as the service
  firstNode: true
  script: |
    case $name in mysql | root | sys | public | *_schema)
      echo "MariaDB reserves the name $name: choose another"; exit 1
    esac
- title: no instance of the distribution is in use
  script: |
    [ -d /run/systemd/system ] && systemctl -q is-active mariadb && ! [ /var/lib/mysql -ef "$from" ] || exit 0
    if ls -d /var/lib/mysql/*/ | grep -qvE '/(mysql|performance_schema|sys|test|lost\+found)/$'; then
      echo "MariaDB serves databases in /var/lib/mysql: stop it, or take them in with --from"; exit 1
    fi
- title: no setting keeps data outside the data directory
  script: |
    options='innodb.(data.home.dir|log.group.home.dir|undo.directory)|aria.log.dir.path|log.bin|relay.log'
    if found=$(PATH=$PATH:/usr/libexec mariadbd --print-defaults | grep -oE -m1 -e "--($options)=/[^ ]*"); then
      echo "MariaDB's settings have $found, which would not move with the service: remove that"; exit 1
    fi
- title: no data would stay behind
  firstNode: true
  script: |
    [ -n "$from" ] || exit 0
    [ -d "$from/mysql" ] || { echo "$from is no data directory of MariaDB"; exit 1; }
    link=$(find "$from/" -mindepth 1 \( -type l -o -name '*.isl' \) -print -quit)
    [ -z "$link" ] || { echo "$link is a link, and what it leads to would stay behind: move that in first"; exit 1; }
secrets: [password]
initialize: |
  chown mysql: "$new"
  mariadb-install-db --no-defaults --datadir="$new" --user=mysql --skip-test-db >/dev/null
  PATH=$PATH:/usr/libexec mariadbd --no-defaults --datadir="$new" --user=mysql --bootstrap <<SQL
  FLUSH PRIVILEGES;
  CREATE DATABASE \`$name\` CHARACTER SET utf8mb4;
  CREATE USER '$name'@'%' IDENTIFIED BY '$password';
  GRANT ALL ON \`$name\`.* TO '$name'@'%';
  SQL
adopt: |
  chown -R mysql: "$new"
setPassword: |
  [ "$port$socket_name" = 3306 ] && socket=mysqld || socket=$name
  mariadb --no-defaults -S "/run/mysqld/$socket.sock" <<SQL
  ALTER USER '$name'@'%' IDENTIFIED BY '$password';
  SQL
upgrade:
  majorNumbers: 2
  running: |
    [ "$port$socket_name" = 3306 ] && socket=mysqld || socket=$name
    found=$(mariadb --no-defaults -S "/run/mysqld/$socket.sock" -Ne 'SELECT VERSION()')
    echo "${found%%-*}"
  installed: |
    PATH=$PATH:/usr/libexec mariadbd --no-defaults --version | grep -oE '[0-9]+\.[0-9]+\.[0-9]+' | head -1
groups:
- name: ${name}
  resources:
  - name: ${name}-server
    type: MySQL
    requires: ["${name}-files", "${name}-address"]
    attributes:
      DataDir: ${data}
      Port: ${port}
      Socket: ${socket}
      Options: --bind-address=${ip}
client: mariadb -h ${ip} -P ${port} -u ${name} -p${password} ${name}
adoptedClient: mariadb -h ${ip} -P ${port} -u USER -p
