package vold

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
)

type auditAnswer = *connect.Response[v1.AuditResponse]

func (ofNode) Audit(context.Context, *connect.Request[v1.AuditRequest]) (auditAnswer, error) {
	return connect.NewResponse(&v1.AuditResponse{}), nil
}

// lateMonitor has no quorum at first.
type lateMonitor struct {
	apiclient.MonitorService
	quorum bool
	got    chan *v1.AuditRequest
}

func (m *lateMonitor) Audit(_ context.Context, q *v1.AuditRequest) (*v1.AuditResponse, error) {
	if !m.quorum {
		m.quorum = true
		return nil, errors.New("no quorum")
	}
	m.got <- q
	return nil, nil
}

func TestAuditsWaitForTheCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, queue := &lateMonitor{got: make(chan *v1.AuditRequest)}, make(chan *v1.AuditRequest, 2)
		queue <- &v1.AuditRequest{Object: "a"}
		queue <- &v1.AuditRequest{Object: "b"}
		go sendAudits(t.Context(), queue, m)
		if got := (<-m.got).Object + (<-m.got).Object; got != "ab" {
			t.Error(got)
		}
	})
}
