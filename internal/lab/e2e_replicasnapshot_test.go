package lab

import (
	"context"
	"fmt"
	"path/filepath"
)

// fireDrill mounts a copy of the database's volume at the standby site, as docs/reference/sites.md says.
func (l *siteLab) fireDrill(ctx context.Context) error {
	west := l.standby
	node, err := west.serving(ctx, replicationGroup)
	if err != nil {
		return err
	}
	return onNode(ctx, west.lab, node, fmt.Sprintf(`point=%s
before=$($holdfast export)
$holdfast apply -f - <<EOF
kind: Group
name: trial
systemList: [n$n]
dependsOn: [{group: replication, location: local, rigidity: firm}]
resources:
- {name: copy, type: ReplicaSnapshot, attributes: {DiskGroup: data}}
- {name: copy-volume, type: Volume, requires: [copy], attributes: {DiskGroup: data, Volume: db.drill}}
- name: copy-files
  type: Mount
  requires: [copy-volume]
  attributes: {MountPoint: $point, BlockDevice: /dev/holdfast/data/db.drill, FSType: ext4, CreateMountPoint: "true"}
EOF
set -x
# A snapshot that a person has taken is not the resource's.
$holdfast replica snapshot data/db --name drill
if $holdfast group online trial; then exit 1; fi
$holdfast group offline trial
$holdfast snapshot delete data/db.drill
$holdfast group clear trial

for round in 1 2; do
	$holdfast group online trial
	find $point -name PG_VERSION | grep -q .
	test ! -e $point/scribble
	touch $point/scribble
	$holdfast group offline trial
	if $holdfast snapshot list | grep db.drill; then exit 1; fi
done
$holdfast apply --prune -f - <<<"$before"`, filepath.Join(l.lab.Dir(), "trial")))
}
