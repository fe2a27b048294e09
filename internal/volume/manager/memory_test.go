package manager

import (
	"fmt"
	"runtime"
	"testing"
	"time"
	"weak"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

func TestOldConfigurationsAreLetGo(t *testing.T) {
	s := thinSite(t, true, 1)
	s.create("v", 1)
	old := weak.Make(s.m.lookup("data").Config())
	for i := range 3 {
		s.do(&v1.SetVolumeRequest{Volume: "v", Comment: new(fmt.Sprint(i))})
	}
	s.c.runFor(2*time.Minute, nil) // each fiber has had another turn
	runtime.GC()
	if old.Value() != nil {
		t.Error("something keeps a configuration that was replaced three times")
	}
}
