package lab

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
)

// A loopback lab's number gives it its addresses (see linkHost). All users of a machine share its loopback, but each
// has a registry of their own. So three things keep a number taken: the user's registry, a claim while the lab starts,
// and after that the sockets of its nodes.

// numbers is how many loopback labs fit into 127.77.0.0/16.
const numbers = 25

// claimNumber returns the lowest number that is free on this machine, and the claim to it.
func claimNumber(reg registry) (int, io.Closer, error) {
	registered := reg.loopbackNumbers()
	for number := range numbers {
		if registered[number] {
			continue
		}
		// Such a socket has no file, and ends with its process.
		claim, err := net.Listen("unix", fmt.Sprintf("@holdfast-lab-%d", number))
		if err != nil {
			continue
		}
		if !boundNumbers()[number] {
			return number, claim, nil
		}
		claim.Close()
	}
	return 0, nil, refused("%d labs use this machine's loopback already: remove one with holdfast lab down", numbers)
}

// loopbackNumbers are those of the registered labs, also of one whose nodes are off.
func (r registry) loopbackNumbers() map[int]bool {
	used := map[int]bool{}
	for _, name := range r.names() {
		dir, ok := r.dirOf(name)
		if !ok {
			continue
		}
		if rec, err := loadRecord(dir); err == nil && rec.Plan.Mode == Loopback {
			used[rec.Plan.Number] = true
		}
	}
	return used
}

// boundNumbers are those at whose addresses a node of any user waits for heartbeats.
func boundNumbers() map[int]bool {
	used := map[int]bool{}
	sockets, _ := os.ReadFile("/proc/net/udp") // without it, the registry must do
	for line := range strings.Lines(string(sockets)) {
		fields := strings.Fields(line)
		if len(fields) < 2 {
			continue
		}
		// The kernel prints the address as a number, in the processor's byte order.
		digits, _, _ := strings.Cut(fields[1], ":")
		printed, err := hex.DecodeString(digits)
		if err != nil || len(printed) != 4 {
			continue
		}
		address := binary.NativeEndian.AppendUint32(nil, binary.BigEndian.Uint32(printed))
		if address[0] == 127 && address[1] == 77 {
			used[int(address[2])/10] = true
		}
	}
	return used
}
