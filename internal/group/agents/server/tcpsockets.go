package server

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// States of a socket, as the kernel prints them.
const (
	tcpEstablished = "01"
	tcpListen      = "0A"
)

// TCPSocket is a connection, an attempt at one, or a listener.
type TCPSocket struct {
	local, Peer netip.AddrPort
	state       string
	// file is its name among the open files of a process.
	file string
	// Unsent: the peer has not taken all that was written.
	Unsent bool
	// unread: data waits to be read or, at a listener, a connection to be accepted.
	unread bool
}

// openFiles of a process, each with its link in /proc.
func openFiles(pid int) map[string]string {
	links, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
	open := map[string]string{}
	for _, link := range links {
		if target, err := os.Readlink(link); err == nil {
			open[target] = link
		}
	}
	return open
}

// TCPSockets are those that a process has open, as far as they can be read.
func TCPSockets(pid int) []TCPSocket {
	open := openFiles(pid)
	return slices.DeleteFunc(tcpTable(pid), func(t TCPSocket) bool { return open[t.file] == "" })
}

// tcpTable has all sockets in the network of a process.
func tcpTable(pid int) (sockets []TCPSocket) {
	for _, table := range []string{"tcp", "tcp6"} {
		lines, _ := os.ReadFile(fmt.Sprintf("/proc/%d/net/%s", pid, table))
		_, rows, _ := strings.Cut(string(lines), "\n")
		for line := range strings.Lines(rows) {
			const local, peer, state, queues, inode = 1, 2, 3, 4, 9
			f := strings.Fields(line)
			if len(f) <= inode {
				continue
			}
			sockets = append(sockets, TCPSocket{
				local: kernelAddress(f[local]), Peer: kernelAddress(f[peer]), state: f[state],
				file:   "socket:[" + f[inode] + "]",
				Unsent: !strings.HasPrefix(f[queues], "00000000:"), unread: !strings.HasSuffix(f[queues], ":00000000"),
			})
		}
	}
	return sockets
}

// kernelAddress reads an address that is printed as words of 32 bits in the order of the machine.
func kernelAddress(s string) netip.AddrPort {
	words, portDigits, _ := strings.Cut(s, ":")
	var bytes []byte
	for digits := range slices.Chunk([]byte(words), 8) {
		word, _ := strconv.ParseUint(string(digits), 16, 32)
		bytes = binary.NativeEndian.AppendUint32(bytes, uint32(word))
	}
	address, _ := netip.AddrFromSlice(bytes)
	port, _ := strconv.ParseUint(portDigits, 16, 16)
	return netip.AddrPortFrom(address.Unmap(), uint16(port))
}
