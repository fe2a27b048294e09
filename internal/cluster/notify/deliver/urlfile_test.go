package deliver

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

func TestWebhookAddressFromAFile(t *testing.T) {
	const address = "https://chat.example/tiger"
	w := webhook{&v1.WebhookNotifier{UrlFile: filepath.Join(t.TempDir(), "url")}}
	if err := w.check(); err == nil || !strings.HasPrefix(err.Error(), "urlFile: ") {
		t.Errorf("without the file: %v", err)
	}
	if err := os.WriteFile(w.UrlFile, []byte("\ufeff"+address+" \r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if u, _, _, err := w.open(); err != nil || u.String() != address {
		t.Error(u, err)
	}
}
