//go:build machines

package installtest

import (
	"strings"
	"testing"
)

// TestArm64 builds the package, and runs its program and the tests of the stored formats under emulation.
func TestArm64(t *testing.T) {
	out := onHost(t, `export CGO_ENABLED=0 GOARCH=arm64
		go test -exec qemu-aarch64 ./internal/volume/ondisk ./internal/volume/nbd ./internal/cluster/state >&2
		packaging/build package "$1" >&2
		cd "$1"
		dpkg-deb --field holdfast_*.deb Architecture
		dpkg-deb -x holdfast_*.deb root
		holdfast() { qemu-aarch64 root/usr/bin/holdfast "$@"; }
		holdfast --version
		echo "$2" >cluster.yaml
		holdfast simulate -f cluster.yaml --fail n1`, t.TempDir(), threeNodes)
	check(t, shows(out, []string{"arm64", "…(commit …"}))
	if !strings.Contains(out, "online web on n2") {
		t.Errorf("the planner does not move the group:\n%s", out)
	}
}

const threeNodes = `{kind: Cluster, name: shop}
---
{kind: Node, name: n1, links: [{name: net1, address: 10.0.1.1}]}
---
{kind: Node, name: n2, links: [{name: net1, address: 10.0.1.2}]}
---
{kind: Node, name: n3, links: [{name: net1, address: 10.0.1.3}]}
---
{kind: Group, name: web, systemList: [n1, n2], autoStartList: [n1], resources: [{name: nothing, type: Phantom}]}`
