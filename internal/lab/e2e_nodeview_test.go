package lab

import (
	"os"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

// A nodeView looks into a node from outside. A watcher does that hundreds of times a second, so the view keeps its
// files and its socket open: to open them for each look takes half a processor. It remembers nothing that it has read.
type nodeView struct {
	node *nodePlan
	// files that this look has read, and those that only the one before has.
	files, older map[string]int
	buffer       []byte
	// network is a socket in the namespace with this inode. Each boot has a new one.
	network *netlink.Handle
	inode   uint64
}

func newNodeView(node *nodePlan) *nodeView {
	return &nodeView{node: node, files: map[string]int{}, older: map[string]int{}, buffer: make([]byte, 4096)}
}

// look for the service. is recognises its program.
func (v *nodeView) look(is func([]string) bool) sight {
	s := sight{
		address: v.hasServiceAddress(),
		program: v.hasProgram(v.node.Cgroup, is),
		awake:   !strings.Contains(v.read(v.node.Cgroup+"/cgroup.events"), "frozen 1"),
	}
	v.closeOlderFiles()
	return s
}

func (v *nodeView) closeOlderFiles() {
	for _, fd := range v.older {
		unix.Close(fd)
	}
	clear(v.older)
	v.files, v.older = v.older, v.files
}

func (v *nodeView) close() {
	v.closeOlderFiles()
	v.closeOlderFiles()
	v.leaveNetwork()
}

func (v *nodeView) leaveNetwork() {
	if v.network != nil {
		v.network.Close()
		v.network = nil
	}
}

// hasServiceAddress looks for the default cluster's address.
func (v *nodeView) hasServiceAddress() bool {
	path := netnsPath(v.node.Netns)
	var st unix.Stat_t
	if unix.Stat(path, &st) != nil || st.Ino != v.inode {
		v.leaveNetwork()
	}
	if v.network == nil {
		ns, err := netns.GetFromPath(path)
		if err != nil {
			return false // the node is off
		}
		defer ns.Close()
		network, err := netlink.NewHandleAt(ns, unix.NETLINK_ROUTE)
		if err != nil {
			return false
		}
		v.network, v.inode = network, st.Ino
	}
	addresses, _ := v.network.AddrList(nil, netlink.FAMILY_V4)
	return slices.ContainsFunc(addresses, func(a netlink.Addr) bool { return a.IP.String() == "10.77.1.100" })
}

// hasProgram looks for a live process in a control group and below it.
func (v *nodeView) hasProgram(group string, is func([]string) bool) bool {
	for pid := range strings.FieldsSeq(v.read(group + "/cgroup.procs")) {
		if is(strings.Split(strings.TrimRight(v.read("/proc/"+pid+"/cmdline"), "\x00"), "\x00")) {
			return true
		}
	}
	var st unix.Stat_t
	if unix.Stat(group, &st) != nil || st.Nlink == 2 { // each directory in it adds a link
		return false
	}
	entries, _ := os.ReadDir(group)
	return slices.ContainsFunc(entries, func(e os.DirEntry) bool {
		return e.IsDir() && v.hasProgram(group+"/"+e.Name(), is)
	})
}

// read a file of the kernel. One that is gone is empty.
func (v *nodeView) read(path string) string {
	if fd, open := v.older[path]; open {
		delete(v.older, path)
		if text, err := v.readFrom(fd); err == nil {
			v.files[path] = fd
			return text
		}
		unix.Close(fd) // its process or group has ended, and another one may have the name
	}
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return ""
	}
	text, _ := v.readFrom(fd)
	if twice, open := v.files[path]; open { // a process that has changed its group during this look
		unix.Close(twice)
	}
	v.files[path] = fd
	return text
}

func (v *nodeView) readFrom(fd int) (string, error) {
	var text strings.Builder
	for {
		n, err := unix.Pread(fd, v.buffer, int64(text.Len()))
		if err != nil || n == 0 {
			return text.String(), err
		}
		text.Write(v.buffer[:n])
	}
}

// lookOnce into a node.
func lookOnce(p *nodePlan, is func([]string) bool) sight {
	view := newNodeView(p)
	defer view.close()
	return view.look(is)
}

func hasServiceAddress(p *nodePlan) bool { return lookOnce(p, isWeb).address }

func hasProgram(p *nodePlan, is func([]string) bool) bool { return lookOnce(p, is).program }
