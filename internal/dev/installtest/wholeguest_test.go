//go:build machines

package installtest

import (
	"fmt"
	"path/filepath"
)

// counts are what the lab's program rememberer.c has in a UEFI variable and in the TPM.
type counts struct{ variable, tpm int }

// keepsAGuestsState boots only firmware and that program: emulation within emulation takes minutes even so.
func (s *site) keepsAGuestsState() {
	s.step("a guest counts in a UEFI variable and in its TPM")
	image := filepath.Join(s.t.TempDir(), "rememberer.img")
	onHost(s.t, `internal/lab/testdata/rememberer.sh "$1"`, image)
	s.n1.upload(image, "rememberer.img")
	s.onAll("truncate -s 200M /srv/guest-disk")
	s.n1.run(`holdfast service create guest win --yes --disk n1:/srv/guest-disk --disk n2:/srv/guest-disk --size 16M \
		--from /root/rememberer.img --set memory=128M --set cpus=1 --set stop_wait=1ms \
		--set firmware=uefi --set tpm=true`, "win runs on n1…")
	found, reached := s.n1.guestCounts()
	if found != (counts{}) {
		s.t.Fatalf("a new guest has found %+v", found)
	}

	s.step("it finds both counts when it boots on the other node")
	s.n1.run("holdfast group switch win --to n2")
	found, _ = s.n2.guestCounts()
	if found.variable < reached.variable || found.tpm < reached.tpm {
		s.t.Fatalf("UNSAFE: the guest had %+v, and has booted with %+v", reached, found)
	}
	s.step(fmt.Sprintf("it had at least %+v, and has found %+v", reached, found))
}

// guestCounts waits until the guest counts on this machine. It returns what that has found at its boot, and has now.
func (m *machine) guestCounts() (found, now counts) {
	m.t.Helper()
	// Each look takes the machine's one processor from the guest, so they are rare.
	line := m.run(`lines() { holdfast resource action win-vm logs --node $HOSTNAME | grep -ao 'found .*, now .*\.'; }
		until lines >counts; do sleep 3; done; tail -1 counts`)
	_, err := fmt.Sscanf(line, "found %d %d, now %d %d.", &found.variable, &found.tpm, &now.variable, &now.tpm)
	check(m.t, err)
	if now.variable <= found.variable || now.tpm <= found.tpm {
		m.t.Fatalf("the guest does not count in both: %s", line)
	}
	return found, now
}
