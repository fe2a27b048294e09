//go:build linux && vm

package scsi

import (
	"io"
	"net"
	"net/netip"
	"sync"
	"testing"
)

// SecondPortal of a target. ALUA calls its port active, but not optimized.
func SecondPortal(t *testing.T, disk, target string) netip.AddrPort {
	t.Helper()
	address, tpg := netip.MustParseAddrPort("127.0.0.2:3260"), configfs+"/iscsi/"+target+"/tpgt_2"
	portalGroup(t, tpg, disk, address)
	mkdir(t, disk+"/alua/second")
	put(t, disk+"/alua/second/tg_pt_gp_id", "2")
	put(t, disk+"/alua/second/nonop_delay_msecs", "0")
	put(t, disk+"/alua/second/alua_access_state", "1")
	put(t, tpg+"/lun/lun_0/alua_tg_pt_gp", "second")
	return address
}

// A Cable carries one login to the first portal. While it is locked, it holds the initiator's requests.
type Cable struct {
	sync.Mutex
	Address netip.AddrPort
	target  net.Conn
}

// NewCable lasts as long as the machine, as logins do.
func NewCable(t *testing.T) *Cable {
	t.Helper()
	l, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	c := &Cable{Address: netip.MustParseAddrPort(l.Addr().String())}
	go func() {
		defer l.Close()
		initiator, err := l.Accept()
		if err != nil {
			return
		}
		defer initiator.Close()
		if c.target, err = net.Dial("tcp", portal.String()); err == nil {
			go func() { _, _ = io.Copy(initiator, c.target) }()
			_, _ = io.Copy(c, initiator)
		}
	}()
	return c
}

func (c *Cable) Write(b []byte) (int, error) {
	c.Lock()
	defer c.Unlock()
	return c.target.Write(b)
}
