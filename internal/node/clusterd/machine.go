//go:build linux

package clusterd

import (
	"net/http"
	"os"
	"sync"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/apiserver"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/host"
	"github.com/holdfast-ha/holdfast/internal/node/api"
	nodemachine "github.com/holdfast-ha/holdfast/internal/node/machine"
)

// keepNodeClient for so long. A key stroke must not cost a handshake, and addresses and certificates may change.
const keepNodeClient = 30 * time.Second

var _ api.MachineBackend = (*backend)(nil)

// machines are this node's machine, and its clients of the others.
type machines struct {
	own *nodemachine.Machine
	// others has an *http.Client by the name of a node.
	others sync.Map
}

func (n *node) newMachine(agents *host.Host) *machines {
	return &machines{own: nodemachine.New(nodemachine.Options{State: (&backend{n}).State, Host: agents,
		Runs: (&backend{n}).Runs, Log: os.Stderr})}
}

func (b *backend) Machine() apiserver.MachineServiceHandler { return b.n.machine.own }

func (b *backend) ClientOf(st *statepb.State, name string) (*http.Client, error) {
	others := &b.n.machine.others
	if kept, ok := others.Load(name); ok {
		return kept.(*http.Client), nil
	}
	client, err := b.n.apiOf(st, name)
	if err != nil {
		return nil, err
	}
	transport := client.Transport.(*http.Transport)
	transport.IdleConnTimeout, transport.MaxIdleConnsPerHost = keepNodeClient, 8
	others.Store(name, client)
	time.AfterFunc(keepNodeClient, func() { others.CompareAndDelete(name, client) })
	return client, nil
}

// RunDir implements [api.ContentBackend].
func (b *backend) RunDir() string { return b.n.o.RunDir }
