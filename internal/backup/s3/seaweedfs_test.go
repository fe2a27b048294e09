//go:build seaweedfs

package s3

import (
	"strings"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/dev/s3fake"
	"github.com/holdfast-ha/holdfast/internal/dev/seaweed"
)

func TestSeaweedFS(t *testing.T) {
	endpoint := seaweed.Start(t, seaweed.Options{KeyID: s3fake.KeyID, Secret: s3fake.Secret}).URL
	newSite(t, endpoint, "plain", 0).life()
	s := newSite(t, endpoint, "locked", 1)
	s.lockedLife(func() { time.Sleep(3 * time.Second) }) // the store's times have whole seconds
	s.options.Secret = "wrong"
	if _, err := Open(t.Context(), s.options); err == nil || !strings.Contains(err.Error(), "credentials") {
		t.Errorf("a wrong secret gives %v", err)
	}
}
