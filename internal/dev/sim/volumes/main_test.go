package volumes

import (
	"os"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/base/invariant"
)

func TestMain(m *testing.M) {
	invariant.Thorough = true
	os.Exit(m.Run())
}
