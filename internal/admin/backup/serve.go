package backup

import (
	"cmp"
	"encoding/json"
	"io"
	"sync"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/node/backupwork"
)

// WorkCommand calls Serve.
const WorkCommand = backupwork.Command

// Work answers a request of clusterd.
type Work func(*v1.BackupWorkRequest, admin.Progress) (*v1.BackupWorkResponse, error)

// Serve is this side of [backupwork.Run]. It fails only if clusterd can't be told how the work has ended.
func Serve(in io.Reader, out io.Writer, do Work) error {
	r := &reporter{lines: json.NewEncoder(out)}
	answer, err := r.answer(in, do)
	if err == nil {
		return r.report(backupwork.Report{Done: true, Answer: answer})
	}
	cause := failure.Of(err)
	return r.report(backupwork.Report{Failure: &failure.Error{
		Code: cmp.Or(cause.Code, errcode.Failed), Message: cause.Message, Next: cause.Next, Faults: cause.Faults,
	}})
}

// A reporter is the progress of that work.
type reporter struct {
	mu    sync.Mutex
	lines *json.Encoder
}

func (r *reporter) answer(in io.Reader, do Work) ([]byte, error) {
	request, err := io.ReadAll(in)
	if err != nil {
		return nil, err
	}
	q := &v1.BackupWorkRequest{}
	if err := proto.Unmarshal(request, q); err != nil {
		return nil, err
	}
	answer, err := do(q, r)
	if err != nil {
		return nil, err
	}
	return proto.Marshal(answer)
}

func (r *reporter) report(line backupwork.Report) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.lines.Encode(line)
}

func (r *reporter) Show(text string) { _ = r.report(backupwork.Report{Progress: text}) } // it is only for people

func (r *reporter) End() {}
