package kinds

import (
	"testing"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

var backupScenarios = []scenario{
	{"backup run", &v1.RunBackupRequest{Name: "shop"}, func(*testing.T) model { return &archive{} }},
	{"backup restore", &v1.RestoreBackupRequest{Name: "shop", NewName: "copy"},
		func(*testing.T) model { return &archive{} }},
}

// archive is the process that works on backups. Only a resumed restore accepts the service that it has made.
type archive struct{ done bool }

func (a *archive) reached() bool  { return a.done }
func (a *archive) endanger() bool { return false }

func (a *archive) answer(_ operation.Target, request proto.Message) (proto.Message, error) {
	switch q := request.(type) {
	case *v1.ShowBackupsRequest:
		return &v1.ShowBackupsResponse{Schedule: &v1.ServiceBackups{Served: true}}, nil
	case *v1.BackupWorkRequest:
		if q.GetRestore() != nil && a.done && !q.GetResumed() {
			return nil, errRefused
		}
		a.done = a.done || !q.GetDryRun()
	}
	return emptyAnswer(request)
}
