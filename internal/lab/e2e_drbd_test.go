//go:build long

package lab

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/config"
	"github.com/holdfast-ha/holdfast/internal/dev/corpus"
)

const drbdCluster = `primitive mirror ocf:linbit:drbd params drbd_resource=r0
clone mirror-clone mirror meta promotable=true notify=true clone-max=2
primitive files Filesystem params device=/dev/drbd0 directory=/srv/db fstype=ext4
colocation files-on-primary inf: files mirror-clone:Promoted
order primary-first Mandatory: mirror-clone:promote files:start
location not-third mirror-clone -inf: n3
`

const volumeDaemons = `kind: Group
name: cvm
parallel: true
systemList: [n1, n2]
autoStartList: [n1, n2]
resources:
- {name: vold, type: VolumeDaemon}
- {name: cluster, type: CVMCluster, requires: [vold]}
`

// An administrator follows docs/tasks/from-pacemaker.md. A loop device stands in for DRBD's, of which the steps use
// only the mounted file system.
func TestDRBDMovesToAMirror(t *testing.T) {
	m := newMove(t, corpus.Sample{Nodes: []string{"n1", "n2", "n3"}, Disks: []string{"drbd0"}})
	m.must(os.WriteFile(filepath.Join(m.home, "crm.txt"), []byte(drbdCluster), 0o600))
	m.must(os.WriteFile(filepath.Join(m.home, "cvm.yaml"), []byte(volumeDaemons), 0o600))
	m.sh("n1", "mkdir /srv/db /srv/new; mount /dev/disk/by-label/drbd0 /srv/db; echo one >/srv/db/rows; "+
		"echo gone >/srv/db/old; $H apply -f cvm.yaml")
	m.awaitAll()
	m.sh("n1", "$H export >new.yaml; $H import pacemaker crm.txt --base new.yaml --accept warning --out imported.yaml")

	m.sh("n2", "$H disk init --create 128M $PWD/n2.disk; $H disk share $PWD/n2.disk")
	m.sh("n1", "$H disk init --create 128M $PWD/n1.disk; $H dg create r0 --shared $PWD/n1.disk n2:$PWD/n2.disk; "+
		"$H volume create r0/drbd0 --size 16M --mirrors 2; $H volume attach r0/drbd0; "+
		"/sbin/mkfs.ext4 -q /dev/holdfast/r0/drbd0; mount /dev/holdfast/r0/drbd0 /srv/new")
	m.sh("n1", "rsync -aHAX --delete /srv/db/ /srv/new/; echo two >/srv/db/rows; rm /srv/db/old")
	m.sh("n1", "rsync -aHAX --delete --checksum /srv/db/ /srv/new/; umount /srv/new; $H dg deport r0; umount /srv/db")
	m.sh("n1", "$H apply -f imported.yaml")

	text, err := os.ReadFile(filepath.Join(m.home, "imported.yaml"))
	m.must(err)
	m.groups = config.Parse(config.File{Text: text}).Configuration().GetGroups()
	first := m.serving("")["files"]
	m.sh(first, "echo three >>/srv/db/rows; sync /srv/db/rows")
	_, err = m.Kill(first)
	m.must(err)
	got := m.sh(m.serving(first)["files"], "cat /srv/db/rows; ls /srv/db")
	if strings.Join(strings.Fields(got), " ") != "two three lost+found rows" {
		t.Errorf("UNSAFE: after the move and a failover, the volume has %q", got)
	}
}
