package foreign

import (
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/config"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
)

// Some bundled types kill their service after StopWait, however long offlineTimeout is.

const (
	// KillTime is what an offline needs beside its StopWait.
	KillTime = 30 * time.Second
	// LongestTime is the most that a limit can be.
	LongestTime = 24 * time.Hour
)

// KilledLeftovers is the topic of an Application whose stop may take longer than its StopWait.
var KilledLeftovers = Warning.Topic("What the stop program leaves running is killed 30 s after that program has ended",
	"The stop could take longer", "If the program only asks for the shutdown, raise StopWait")

// StopWait is the default of that attribute; 0 if the type has none.
func StopWait(t *v1.ResourceType) time.Duration {
	if a := find(t.GetAttributes(), "StopWait"); a != nil && t.GetBundled() {
		return attr.ParseDuration(a.GetDefault())
	}
	return 0
}

// WaitForStop gives a service so long to end, unless its type gives it more. r must have limits.
func WaitForStop(r *v1.Resource, t *v1.ResourceType, wait time.Duration) {
	if usual := StopWait(t); usual == 0 || wait <= usual {
		return
	}
	if r.Attributes == nil {
		r.Attributes = map[string]string{}
	}
	r.Attributes["StopWait"] = protoyaml.Duration(min(wait, LongestTime-KillTime))
	if config.EffectiveLimits(t, r).GetOfflineTimeout().AsDuration() < wait+KillTime {
		r.Limits.OfflineTimeout = durationpb.New(min(wait+KillTime, LongestTime))
	}
}
