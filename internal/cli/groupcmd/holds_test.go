package groupcmd

import (
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiview"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/terms"
)

func TestOfflineThatSetItsHoldIsNoRefusal(t *testing.T) {
	for message, want := range map[string]string{
		"web is frozen":                         errcode.Conflict,
		"web" + terms.HeldBut + "n1 can't tell": errcode.Failed,
	} {
		op := &v1.Operation{Kind: v1.OperationKind_OPERATION_KIND_GROUP_OFFLINE, Group: "web", Message: message}
		if f := apiview.OrderFailure(op, false); f.Code != want {
			t.Errorf("%s: %s, want %s", f.Message, f.Code, want)
		}
	}
}

func TestLongReasonStandsBelowTheHolds(t *testing.T) {
	why := strings.Repeat("it failed, ", 30)
	var out strings.Builder
	WriteHolds(&out, []*v1.Hold{
		{Kind: v1.HoldKind_HOLD_KIND_FAULTED, Node: "n1", Reason: why, Lift: "holdfast group clear web --node n1"},
		{Kind: v1.HoldKind_HOLD_KIND_FAULTED, Node: "n2", Reason: why, Lift: "holdfast group clear web --node n2"},
	})
	rows, note, _ := strings.Cut(out.String(), "\n  (1) ")
	for row := range strings.Lines(rows) {
		if len(row) > 80 {
			t.Errorf("too wide: %s", row)
		}
	}
	if note != why+"\n" {
		t.Errorf("the reason is not there once:\n%s", out.String())
	}
}

func TestAHoldNeedsNoWords(t *testing.T) {
	if f := apiview.OrderFailure(&v1.Operation{Held: true}, false); f.Code != errcode.Failed {
		t.Error(f)
	}
}
